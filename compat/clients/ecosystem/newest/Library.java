package tandem;

import static tandem.Steps.once;
import static tandem.Steps.soon;

import com.alibaba.nacos.api.ai.AiFactory;
import com.alibaba.nacos.api.ai.AiService;
import com.alibaba.nacos.api.ai.listener.AbstractNacosPromptListener;
import com.alibaba.nacos.api.ai.listener.NacosPromptEvent;
import com.alibaba.nacos.api.ai.model.a2a.AgentCard;
import com.alibaba.nacos.api.ai.model.a2a.AgentEndpoint;
import com.alibaba.nacos.api.ai.model.a2a.AgentInterface;
import com.alibaba.nacos.api.ai.model.mcp.McpResourceSpecification;
import com.alibaba.nacos.api.ai.model.mcp.McpServerBasicInfo;
import com.alibaba.nacos.api.ai.model.mcp.McpServerDetailInfo;
import com.alibaba.nacos.api.ai.model.mcp.McpToolSpecification;
import com.alibaba.nacos.common.utils.JacksonUtils;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.zip.ZipEntry;
import java.util.zip.ZipInputStream;

/** The Java client from 3.2 on: at each node it reads the entries of library.py, and later fields of servers and agents. */
@SuppressWarnings("deprecation") // The client 3.2 has only these methods.
public final class Library {
    private Library() {
    }

    /** The second argument has the addresses of all nodes, separated by commas. */
    public static void main(String[] arguments) {
        Steps.run(Library::run, arguments[1]);
    }

    private static void run(String servers) throws Exception {
        String transport = "http";
        for (String node : servers.split(",")) {
            transport = transport.equals("http") ? "grpc" : "http";
            Properties properties = Login.at(node);
            properties.setProperty("nacosAiTransportMode", transport);
            AiService client = AiFactory.createAiService(properties);
            readEntries(client, node + " by " + transport);
            if (transport.equals("grpc")) {
                releaseServer(client);
                releaseAgent(client);
            }
        }
    }

    private static void readEntries(AiService client, String place) throws Exception {
        soon(place + " serves the latest prompt", "1.1.0", () -> client.getPrompt("greeting").getVersion());
        once("with its variables", "Ann", () -> client.getPrompt("greeting").getVariables().get(0).getDefaultValue());
        once("a version of it", "Hello {{name}}", () -> client.getPromptByVersion("greeting", "1.0.0").getTemplate());
        once("a label", "1.0.0", () -> client.getPromptByLabel("greeting", "stable").getVersion());
        AbstractNacosPromptListener listener = new AbstractNacosPromptListener() {
            @Override
            public void onEvent(NacosPromptEvent event) {
            }
        };
        once("a subscription", "1.1.0", () -> client.subscribePrompt("greeting", null, null, listener).getVersion());
        List<String> files = List.of("pdf/SKILL.md", "pdf/assets/logo.bin", "pdf/scripts/run.sh");
        once("a skill", files, () -> paths(client.downloadSkillZip("pdf")));
        once("by its version", files, () -> paths(client.downloadSkillZipByVersion("pdf", "0.0.1")));
        once("by its label", files, () -> paths(client.downloadSkillZipByLabel("pdf", "stable")));
    }

    private static List<String> paths(byte[] zip) throws IOException {
        List<String> paths = new ArrayList<>();
        try (ZipInputStream entries = new ZipInputStream(new ByteArrayInputStream(zip))) {
            for (ZipEntry entry = entries.getNextEntry(); entry != null; entry = entries.getNextEntry()) {
                paths.add(entry.getName());
            }
        }
        return paths;
    }

    private static <T> T of(String json, Class<T> type) {
        return JacksonUtils.toObj(json.replace('\'', '"'), type);
    }

    private static void releaseServer(AiService client) throws Exception {
        String name = "io.github.acme/tables-" + UUID.randomUUID();
        client.releaseMcpServer(
            of("{'name':'" + name + "','protocol':'mcp-sse','versionDetail':{'version':'1'},'websiteUrl':'http://a.test'}",
                McpServerBasicInfo.class),
            of("{'tools':[{'name':'drop','annotations':{'destructiveHint':true}}]}", McpToolSpecification.class),
            of("{'resources':[{'uri':'file:///a'}]}", McpResourceSpecification.class));
        client.registerMcpServerEndpoint(name, "10.9.0.1", 80, "1");
        soon("a server keeps its later fields", List.of("http://a.test", true, "file:///a", 1), () -> {
            McpServerDetailInfo read = client.getMcpServer(name);
            Boolean hint = read.getToolSpec().getTools().get(0).getAnnotations().getDestructiveHint();
            Object resource = read.getResourceSpec().getResources().get(0).get("uri");
            return List.of(read.getWebsiteUrl(), hint, resource, read.getBackendEndpoints().size());
        });
    }

    private static void releaseAgent(AiService client) throws Exception {
        String name = "planner-" + UUID.randomUUID();
        String interfaces = "[{'url':'http://a.test','protocolBinding':'JSONRPC','protocolVersion':'1.0'},"
            + "{'url':'grpc://a.test','protocolBinding':'GRPC','protocolVersion':'1.0'}]";
        String card = "{'name':'" + name + "','version':'1','supportedInterfaces':" + interfaces + "}";
        client.releaseAgentCard(of(card, AgentCard.class));
        Callable<?> offered = () -> client.getAgentCard(name).getSupportedInterfaces().stream().map(Library::shown).toList();
        soon("a card of A2A 1.0 keeps its interfaces", List.of("JSONRPC http://a.test", "GRPC grpc://a.test"), offered);
        client.registerAgentEndpoint(name, of("{'address':'10.9.0.1','port':90,'version':'1','transport':'GRPC',"
            + "'protocol':'grpc','path':'/a2a','query':'tenant=a'}", AgentEndpoint.class));
        soon("an endpoint keeps its protocol and query", List.of("GRPC grpc://10.9.0.1:90/a2a?tenant=a"), offered);
    }

    private static String shown(AgentInterface offered) {
        return offered.getProtocolBinding() + " " + offered.getUrl();
    }
}
