package tandem;

import static tandem.Steps.once;
import static tandem.Steps.soon;

import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.config.ConfigService;
import java.io.IOException;
import java.net.ServerSocket;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import org.apache.dubbo.config.ApplicationConfig;
import org.apache.dubbo.config.ProtocolConfig;
import org.apache.dubbo.config.ReferenceConfig;
import org.apache.dubbo.config.RegistryConfig;
import org.apache.dubbo.config.ServiceConfig;
import org.apache.dubbo.config.bootstrap.DubboBootstrap;
import org.apache.dubbo.rpc.model.FrameworkModel;

/** Dubbo 3 with Nacos as registry, metadata centre and configuration centre: two providers and a consumer. */
public final class Dubbo {
    private static final int CALLS = 40;

    private Dubbo() {
    }

    /** The argument is the address of the server. */
    public static void main(String[] arguments) {
        Steps.run(Dubbo::run, arguments[0]);
    }

    private static void run(String server) throws Exception {
        DubboBootstrap east = provider("east", server);
        Map<String, Stock> consumers = Map.of(
                "application", consumer("FORCE_APPLICATION", server), "interface", consumer("FORCE_INTERFACE", server));
        reach("reaches the first provider", Set.of("east"), consumers);
        provider("west", server);
        reach("reaches both providers", Set.of("east", "west"), consumers);
        ConfigService configs = NacosFactory.createConfigService(server);
        soon("both applications are in the mapping", Set.of("east", "west"),
                () -> Set.of(configs.getConfig(Stock.class.getName(), "mapping", 3000).split(",")));
        east.stop();
        reach("loses the provider that has stopped", Set.of("west"), consumers);
        once("the other one responds", "west", consumers.get("application")::who);
    }

    private static void reach(String what, Set<String> wanted, Map<String, Stock> consumers) throws Exception {
        for (String discovery : new TreeSet<>(consumers.keySet())) {
            soon("discovery by " + discovery + " " + what, wanted, () -> {
                Set<String> reached = new TreeSet<>();
                for (int call = 0; call < CALLS; call++) {
                    reached.add(consumers.get(discovery).who());
                }
                return reached;
            });
        }
    }

    /** Each application has a framework of its own, as it would have in its own process. */
    private static DubboBootstrap application(String name, String server) {
        ApplicationConfig application = new ApplicationConfig(name);
        application.setQosEnable(false);
        application.setMetadataType("remote");
        return DubboBootstrap.newInstance(new FrameworkModel()).application(application)
                .registry(new RegistryConfig("nacos://" + server));
    }

    private static DubboBootstrap provider(String name, String server) throws IOException {
        ServiceConfig<Stock> service = new ServiceConfig<>();
        service.setInterface(Stock.class);
        service.setRef(() -> name);
        ProtocolConfig protocol = new ProtocolConfig("dubbo");
        try (ServerSocket free = new ServerSocket(0)) {
            protocol.setPort(free.getLocalPort());
        }
        return application(name, server).protocol(protocol).service(service).start();
    }

    private static Stock consumer(String step, String server) {
        ReferenceConfig<Stock> reference = new ReferenceConfig<>();
        reference.setInterface(Stock.class);
        reference.setCheck(false);
        reference.setRetries(0);
        reference.setParameters(new HashMap<>(Map.of("migration.step", step)));
        application("shop-" + step, server).reference(reference).start();
        return reference.get();
    }
}
