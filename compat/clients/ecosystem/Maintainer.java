package tandem;

import static tandem.Steps.once;
import static tandem.Steps.soon;

import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.config.model.ConfigBasicInfo;
import com.alibaba.nacos.api.config.model.ConfigCloneInfo;
import com.alibaba.nacos.api.config.model.SameConfigPolicy;
import com.alibaba.nacos.api.naming.NamingService;
import com.alibaba.nacos.api.naming.pojo.Instance;
import com.alibaba.nacos.api.naming.pojo.Service;
import com.alibaba.nacos.api.selector.NoneSelector;
import com.alibaba.nacos.maintainer.client.config.ConfigMaintainerFactory;
import com.alibaba.nacos.maintainer.client.config.ConfigMaintainerService;
import com.alibaba.nacos.maintainer.client.naming.NamingMaintainerFactory;
import com.alibaba.nacos.maintainer.client.naming.NamingMaintainerService;
import java.util.List;
import java.util.Map;

/** The Java maintainer client, which speaks the admin API of Nacos 3. */
public final class Maintainer {
    private static final String SPACE = "maintained";
    private static final String GROUP = "maintainer";

    private Maintainer() {
    }

    /** The argument is the address of the server. */
    public static void main(String[] arguments) {
        Steps.run(Maintainer::run, arguments[0]);
    }

    private static void run(String server) throws Exception {
        ConfigMaintainerService configs = ConfigMaintainerFactory.createConfigMaintainerService(server);
        NamingMaintainerService naming = NamingMaintainerFactory.createNamingMaintainerService(server);
        once("the server is alive", true, configs::liveness);
        once("its state", "standalone", () -> configs.getServerState().get("startup_mode"));
        once("its members", 1, () -> configs.listClusterNodes("", "").size());
        once("a namespace is created", true, () -> configs.createNamespace(SPACE, "first", "for tests"));
        once("and renamed", true, () -> configs.updateNamespace(SPACE, "second", "for tests"));
        once("and read", "second", () -> configs.getNamespace(SPACE).getNamespaceShowName());
        once("and listed", 2, () -> configs.getNamespaceList().size());
        configurations(configs);
        services(naming);
        instances(naming, NacosFactory.createNamingService(server));
        once("the namespace is removed", true, () -> configs.deleteNamespace(SPACE));
        once("and gone", false, () -> configs.checkNamespaceIdExist(SPACE));
    }

    private static void configurations(ConfigMaintainerService configs) throws Exception {
        for (String content : List.of("a: 1", "a: 欢迎")) {
            once("a configuration is published", true,
                    () -> configs.publishConfig("app.yaml", GROUP, SPACE, content, "shop", "ann", "red", "", "yaml"));
        }
        soon("and read", "a: 欢迎", () -> configs.getConfig("app.yaml", GROUP, SPACE).getContent());
        once("and described", true, () -> configs.updateConfigMetadata("app.yaml", GROUP, SPACE, "main", "blue"));
        once("with its tags", "blue", () -> configs.getConfig("app.yaml", GROUP, SPACE).getConfigTags());
        once("and found", List.of("app.yaml"), () -> configs.searchConfigs("app", "", SPACE).getPageItems().stream()
                .map(ConfigBasicInfo::getDataId).toList());
        once("its first version is in the history", "a: 1", () -> {
            var changes = configs.listConfigHistory("app.yaml", GROUP, SPACE, 1, 10).getPageItems();
            Long first = changes.get(changes.size() - 1).getId();
            return configs.getConfigHistoryInfo("app.yaml", GROUP, SPACE, first).getContent();
        });
        once("a beta release is published", true,
                () -> configs.publishBetaConfig("app.yaml", GROUP, SPACE, "a: 3", "", "", "", "", "yaml", "10.0.0.1"));
        soon("and read", "a: 3", () -> configs.queryBeta("app.yaml", GROUP, SPACE).getContent());
        once("and stopped", true, () -> configs.stopBeta("app.yaml", GROUP, SPACE));
        once("the configuration is cloned", 1, () -> {
            ConfigCloneInfo clone = new ConfigCloneInfo();
            clone.setConfigId(configs.getConfig("app.yaml", GROUP, SPACE).getId());
            clone.setTargetDataId("copy.yaml");
            clone.setTargetGroupName(GROUP);
            return configs.cloneConfig(SPACE, List.of(clone), "ann", SameConfigPolicy.ABORT).get("succCount");
        });
        once("nobody listens", Map.of(), () -> configs.getListeners("app.yaml", GROUP, SPACE, true).getListenersStatus());
        once("it is removed", true, () -> configs.deleteConfig("app.yaml", GROUP, SPACE));
        soon("and the clone stays", 1, () -> configs.getConfigListByNamespace(SPACE).size());
    }

    private static void services(NamingMaintainerService naming) throws Exception {
        once("a service is created", "ok", () -> naming.createService(SPACE, GROUP, "stock", false, 0.5f));
        soon("and read", 0.5f, () -> naming.getServiceDetail(SPACE, GROUP, "stock").getProtectThreshold());
        once("and updated", "ok",
                () -> naming.updateService(SPACE, GROUP, "stock", false, Map.of("a", "b"), 0f, new NoneSelector()));
        soon("with its metadata", Map.of("a", "b"), () -> naming.getServiceDetail(SPACE, GROUP, "stock").getMetadata());
        soon("and listed", 1, () -> naming.listServices(SPACE, GROUP, "", false, 1, 10).getTotalCount());
        once("and removed", "ok", () -> naming.removeService(SPACE, GROUP, "stock"));
    }

    private static void instances(NamingMaintainerService naming, NamingService client) throws Exception {
        Instance instance = new Instance();
        instance.setIp("127.0.0.1");
        instance.setPort(1);
        instance.setClusterName("DEFAULT");
        instance.addMetadata("version", "blue");
        Service service = new Service();
        service.setNamespaceId("public");
        service.setGroupName(GROUP);
        service.setName("orders");
        service.setEphemeral(true);
        client.registerInstance("orders", GROUP, instance);
        soon("a client's instance is listed", 1, () -> client.getAllInstances("orders", GROUP).size());
        soon("with its publisher", 1,
                () -> naming.getPublishedClientList("public", GROUP, "orders", "127.0.0.1", 1).size());
        soon("and its subscriber", 1, () -> naming.getSubscribers("public", GROUP, "orders").getTotalCount());
        soon("the connection is known", 1, () -> {
            String id = naming.getPublishedClientList("public", GROUP, "orders", "127.0.0.1", 1).get(0).getClientId();
            return naming.getCurrentClients().containsKey(id) ? naming.getPublishedServiceList(id).size() : 0;
        });
        once("metadata is added", 1,
                () -> naming.batchUpdateInstanceMetadata(service, List.of(instance), Map.of("a", "b")).getUpdated().size());
        soon("and the client sees both", Map.of("version", "blue", "a", "b"),
                () -> client.getAllInstances("orders", GROUP).get(0).getMetadata());
        Instance offline = naming.getInstanceDetail(service, instance);
        offline.setEnabled(false);
        once("the instance is taken offline", "ok", () -> naming.updateInstance(service, offline));
        soon("and the client loses it", 0, () -> client.getAllInstances("orders", GROUP).size());
        soon("while the operator sees it", false, () -> naming.getInstanceDetail(service, instance).isEnabled());
    }
}
