package tandem;

import static tandem.Steps.once;
import static tandem.Steps.soon;

import com.alibaba.nacos.api.ai.AiFactory;
import com.alibaba.nacos.api.ai.AiService;
import com.alibaba.nacos.api.ai.model.a2a.AgentCard;
import com.alibaba.nacos.api.ai.model.mcp.McpServerBasicInfo;
import com.alibaba.nacos.api.ai.model.mcp.McpServerRemoteServiceConfig;
import com.alibaba.nacos.api.ai.model.mcp.McpTool;
import com.alibaba.nacos.api.ai.model.mcp.McpToolSpecification;
import com.alibaba.nacos.api.ai.model.mcp.registry.ServerVersionDetail;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;

/** The Java client 3.x: at each node a client releases and serves an MCP server and an agent, and all others find them. */
public final class Registries {
    private static final String ADDRESS = "10.9.0.1";
    private static final int PORT = 8080;

    private Registries() {
    }

    /** The second argument has the addresses of all nodes, separated by commas. */
    public static void main(String[] arguments) {
        Steps.run(Registries::run, arguments[1]);
    }

    private static void run(String servers) throws Exception {
        String[] nodes = servers.split(",");
        List<AiService> clients = new ArrayList<>();
        for (String node : nodes) {
            Properties properties = new Properties();
            properties.setProperty("serverAddr", node);
            clients.add(AiFactory.createAiService(properties));
        }
        for (int at = 0; at < nodes.length; at++) {
            AiService owner = clients.get(at);
            AiService next = clients.get((at + 1) % nodes.length);
            String name = "shop-" + at;
            once(nodes[at] + " takes a server and an agent", true, () -> release(owner, name, "1"));
            soon("and their endpoints", true, () -> {
                owner.registerMcpServerEndpoint(name, ADDRESS, PORT, "1");
                owner.registerAgentEndpoint(name, "1", ADDRESS, PORT);
                return true;
            });
            for (AiService client : clients) {
                soon("a client finds the tool", "forecast",
                        () -> client.getMcpServer(name).getToolSpec().getTools().get(0).getName());
                soon("the server's endpoint", List.of(ADDRESS), () -> addresses(client, name));
                soon("and the agent's", "http://" + ADDRESS + ":" + PORT, () -> client.getAgentCard(name).getUrl());
            }
            once("the next node takes a second version", true, () -> release(next, name, "2"));
            soon("the first one lists it", 2, () -> owner.getMcpServer(name).getAllVersions().size());
            soon("and has the card", "2", () -> owner.getAgentCard(name, "2").getVersion());
            owner.deregisterMcpServerEndpoint(name, ADDRESS, PORT);
            owner.deregisterAgentEndpoint(name, "1", ADDRESS, PORT);
            soon("an agent without endpoints has its own URL", "http://agent.test",
                    () -> next.getAgentCard(name).getUrl());
        }
    }

    private static List<String> addresses(AiService client, String name) throws Exception {
        return client.getMcpServer(name, "1").getBackendEndpoints().stream().map(it -> it.getAddress()).toList();
    }

    private static boolean release(AiService client, String name, String version) throws Exception {
        ServerVersionDetail detail = new ServerVersionDetail();
        detail.setVersion(version);
        McpServerBasicInfo server = new McpServerBasicInfo();
        server.setName(name);
        server.setProtocol("mcp-sse");
        server.setVersionDetail(detail);
        server.setRemoteServerConfig(new McpServerRemoteServiceConfig());
        McpTool tool = new McpTool();
        tool.setName("forecast");
        tool.setInputSchema(Map.of("type", "object"));
        McpToolSpecification tools = new McpToolSpecification();
        tools.setTools(List.of(tool));

        AgentCard card = new AgentCard();
        card.setName(name);
        card.setVersion(version);
        card.setProtocolVersion("0.3.0");
        card.setPreferredTransport("JSONRPC");
        card.setUrl("http://agent.test");
        client.releaseAgentCard(card);
        return !client.releaseMcpServer(server, tools).isEmpty();
    }
}
