package tandem;

import static tandem.Steps.once;
import static tandem.Steps.soon;

import com.alibaba.nacos.api.ai.AiFactory;
import com.alibaba.nacos.api.ai.AiService;
import com.alibaba.nacos.api.ai.listener.AbstractNacosAgentSpecListener;
import com.alibaba.nacos.api.ai.listener.AbstractNacosSkillListener;
import com.alibaba.nacos.api.ai.listener.NacosAgentSpecEvent;
import com.alibaba.nacos.api.ai.listener.NacosSkillEvent;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** The Java client 3.3: it follows the skill and the agent specification of library.py back to their first versions. */
public final class Subscriptions {
    /** Longer than the 10 s between two polls, so that the client has been told once that nothing has changed. */
    private static final long POLL_MS = 12_000;

    private Subscriptions() {
    }

    /** The second argument has the addresses of all nodes, separated by commas. */
    public static void main(String[] arguments) {
        Steps.run(Subscriptions::run, arguments[1]);
    }

    private static void run(String servers) throws Exception {
        String[] nodes = servers.split(",");
        AiService client = AiFactory.createAiService(Login.at(nodes[nodes.length - 1]));
        soon("it loads a specification", "Works more", () -> client.agentSpec().loadAgentSpec("worker").getDescription());
        Set<String> heard = ConcurrentHashMap.newKeySet();
        client.skill().subscribeSkill("pdf", null, null, new AbstractNacosSkillListener() {
            @Override
            public void onEvent(NacosSkillEvent event) {
                // The first event has no version.
                heard.add(String.valueOf(event.getResolvedVersion()));
            }
        });
        client.agentSpec().subscribeAgentSpec("worker", new AbstractNacosAgentSpecListener() {
            @Override
            public void onEvent(NacosAgentSpecEvent event) {
                heard.add(event.getAgentSpec().getDescription());
            }
        });
        Thread.sleep(POLL_MS);
        heard.clear();
        once("the skill moves back", 200, () -> moveBack(nodes[0], "skills/publish?skillName=pdf"));
        once("so does the specification", 200, () -> moveBack(nodes[0], "agentspecs/publish?agentSpecName=worker"));
        soon("the client hears of both", Set.of("0.0.1", "Works"), () -> heard);
    }

    private static int moveBack(String node, String entry) throws Exception {
        String query = "&version=0.0.1&username=nacos&password=nacos";
        URI uri = URI.create("http://" + node + "/nacos/v3/admin/ai/" + entry + query);
        HttpRequest request = HttpRequest.newBuilder(uri).POST(HttpRequest.BodyPublishers.noBody()).build();
        return HttpClient.newHttpClient().send(request, HttpResponse.BodyHandlers.discarding()).statusCode();
    }
}
