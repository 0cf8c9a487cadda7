package tandem;

import static tandem.Steps.once;
import static tandem.Steps.soon;

import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.config.ConfigService;
import com.alibaba.nacos.api.config.listener.ConfigFuzzyWatchChangeEvent;
import com.alibaba.nacos.api.naming.NamingService;
import com.alibaba.nacos.api.naming.listener.AbstractFuzzyWatchEventWatcher;
import com.alibaba.nacos.api.naming.listener.FuzzyWatchChangeEvent;
import com.alibaba.nacos.api.naming.listener.NamingEvent;
import com.alibaba.nacos.api.naming.pojo.Instance;
import java.util.List;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicReference;

/** The Java client 3.x: lists and subscriptions with cluster filters, and fuzzy watches. */
public final class Discovery {
    private static final String GROUP = "discovery";

    private Discovery() {
    }

    /** The argument is the address of the server. */
    public static void main(String[] arguments) {
        Steps.run(Discovery::run, arguments[0]);
    }

    private static void run(String server) throws Exception {
        NamingService provider = NacosFactory.createNamingService(server);
        NamingService consumer = NacosFactory.createNamingService(server);
        filters(provider, consumer);
        watchServices(provider, consumer);
        Properties properties = new Properties();
        properties.setProperty("serverAddr", server);
        // With the default of a small machine, the client has no thread left to send a fuzzy watch.
        properties.setProperty("clientWorkerThreadCount", "4");
        watchConfigurations(NacosFactory.createConfigService(properties));
    }

    private static void filters(NamingService provider, NamingService consumer) throws Exception {
        provider.batchRegisterInstance("orders", GROUP, List.of(instance(1, "east"), instance(2, "west")));
        soon("a query of one cluster", List.of(2),
                () -> ports(consumer.getAllInstances("orders", GROUP, List.of("west"), false)));
        soon("the first list is that of one cluster", List.of(1),
                () -> ports(consumer.selectInstances("orders", GROUP, List.of("east"), true)));
        soon("then all clusters are listed", List.of(1, 2), () -> ports(consumer.getAllInstances("orders", GROUP)));
        soon("and the other cluster", List.of(2),
                () -> ports(consumer.getAllInstances("orders", GROUP, List.of("west"))));
        AtomicReference<List<Integer>> told = new AtomicReference<>();
        consumer.subscribe("orders", GROUP, List.of("east"),
                event -> told.set(ports(((NamingEvent) event).getInstances())));
        provider.batchRegisterInstance("orders", GROUP,
                List.of(instance(1, "east"), instance(3, "east"), instance(4, "west")));
        soon("a subscriber of one cluster is told of it alone", List.of(1, 3), told::get);
        provider.batchDeregisterInstance("orders", GROUP, List.of(instance(1, "east")));
        soon("and of a removal", List.of(3), told::get);
    }

    private static void watchServices(NamingService provider, NamingService consumer) throws Exception {
        Set<String> told = ConcurrentHashMap.newKeySet();
        consumer.fuzzyWatch("order*", GROUP, new AbstractFuzzyWatchEventWatcher() {
            @Override
            public void onEvent(FuzzyWatchChangeEvent event) {
                told.add(event.getChangeType() + " " + event.getServiceName());
            }
        });
        soon("a fuzzy watch finds a service", Set.of("ADD_SERVICE orders"), () -> told);
        provider.registerInstance("billing", GROUP, instance(5, "east"));
        provider.registerInstance("order-history", GROUP, instance(6, "east"));
        soon("and a new one that fits", Set.of("ADD_SERVICE orders", "ADD_SERVICE order-history"), () -> told);
    }

    private static void watchConfigurations(ConfigService configs) throws Exception {
        Set<String> told = ConcurrentHashMap.newKeySet();
        once("a configuration is published", true, () -> configs.publishConfig("shop-a", GROUP, "a=1"));
        soon("and read", "a=1", () -> configs.getConfig("shop-a", GROUP, 3000));
        configs.fuzzyWatch("shop*", GROUP, new com.alibaba.nacos.api.config.listener.AbstractFuzzyWatchEventWatcher() {
            @Override
            public void onEvent(ConfigFuzzyWatchChangeEvent event) {
                told.add(event.getChangedType() + " " + event.getDataId());
            }
        });
        soon("a fuzzy watch finds a configuration", true, () -> told.contains("ADD_CONFIG shop-a"));
        configs.publishConfig("shop-b", GROUP, "b=1");
        soon("and a new one", true, () -> told.contains("ADD_CONFIG shop-b"));
        configs.removeConfig("shop-a", GROUP);
        soon("and hears of a removal", true, () -> told.contains("DELETE_CONFIG shop-a"));
    }

    private static Instance instance(int port, String cluster) {
        Instance instance = new Instance();
        instance.setIp("127.0.0.1");
        instance.setPort(port);
        instance.setClusterName(cluster);
        return instance;
    }

    private static List<Integer> ports(List<Instance> instances) {
        return instances.stream().map(Instance::getPort).sorted().toList();
    }
}
