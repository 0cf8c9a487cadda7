package tandem;

import static tandem.Steps.once;
import static tandem.Steps.soon;

import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.config.ConfigService;
import com.alibaba.nacos.api.config.listener.AbstractListener;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.Callable;
import java.util.concurrent.atomic.AtomicReference;

/** The Java client 3.x: clients with different labels, each at another node, get different contents. */
public final class Labels {
    private static final String GROUP = "labels";
    private static final String CONFIG = "/v3/admin/cs/config";
    private static final List<String> LABELS = List.of("zone=east,env=test", "zone=west", "Vipserver-Tag=canary");

    private Labels() {
    }

    /** The second argument has the addresses of all nodes, separated by commas. */
    public static void main(String[] arguments) {
        Steps.run(Labels::run, arguments[1]);
    }

    private static void run(String servers) throws Exception {
        String[] nodes = servers.split(",");
        once("a content for all", 200, () -> Http.send("POST", nodes[0], CONFIG,
                Map.of("dataId", "app", "groupName", GROUP, "content", "all")).statusCode());
        List<AtomicReference<String>> told = new ArrayList<>();
        for (String labels : LABELS) {
            told.add(listen(nodes[told.size() % nodes.length], labels));
        }
        Callable<List<String>> contents = () -> told.stream().map(AtomicReference::get).toList();
        soon("all clients have it", List.of("all", "all", "all"), contents);
        once("a release for a tag", 200, () -> Http.send("POST", nodes[0], CONFIG,
                Map.of("dataId", "app", "groupName", GROUP, "content", "tagged", "tag", "canary")).statusCode());
        soon("reaches the client with that label", List.of("all", "all", "tagged"), contents);
        once("a release by a rule", 200, () -> gray("POST", nodes[0], "zones", "zone=east,west", "1"));
        once("and a stronger one", 200, () -> gray("POST", nodes[nodes.length - 1], "tests", "env=test", "2"));
        soon("each client has its own", List.of("tests", "zones", "tagged"), contents);
        for (String name : List.of("zones", "tests")) {
            once("the release " + name + " ends", 200, () -> gray("DELETE", nodes[0], name, "", ""));
        }
        soon("its clients have the same again", List.of("all", "all", "tagged"), contents);
    }

    private static int gray(String method, String node, String name, String rule, String priority) throws Exception {
        return Http.send(method, node, CONFIG + "/gray", Map.of("dataId", "app", "groupName", GROUP, "content", name,
                "grayName", name, "grayMatchRuleExp", rule, "grayPriority", priority)).statusCode();
    }

    private static AtomicReference<String> listen(String node, String labels) throws Exception {
        Properties properties = new Properties();
        properties.setProperty("serverAddr", node);
        properties.setProperty("nacos.app.conn.labels", labels);
        ConfigService configs = NacosFactory.createConfigService(properties);
        AtomicReference<String> told = new AtomicReference<>();
        told.compareAndSet(null, configs.getConfigAndSignListener("app", GROUP, 3000, new AbstractListener() {
            @Override
            public void receiveConfigInfo(String content) {
                told.set(content);
            }
        }));
        return told;
    }
}
