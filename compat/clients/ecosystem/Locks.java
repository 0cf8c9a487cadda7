package tandem;

import static tandem.Steps.once;
import static tandem.Steps.soon;

import com.alibaba.nacos.api.lock.LockService;
import com.alibaba.nacos.api.lock.NacosLockFactory;
import com.alibaba.nacos.api.lock.model.LockInstance;
import com.alibaba.nacos.client.lock.core.NLockFactory;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;

/** The Java client 3.x: a lock that a client holds at one node is refused at the next, until its release or its expiry. */
public final class Locks {
    private static final long LEASE_MS = 5_000;

    private Locks() {
    }

    /** The second argument has the addresses of all nodes, separated by commas. */
    public static void main(String[] arguments) {
        Steps.run(Locks::run, arguments[1]);
    }

    private static void run(String servers) throws Exception {
        String[] nodes = servers.split(",");
        List<LockService> clients = new ArrayList<>();
        for (String node : nodes) {
            Properties properties = new Properties();
            properties.setProperty("serverAddr", node);
            clients.add(NacosLockFactory.createLockService(properties));
        }
        for (int at = 0; at < nodes.length; at++) {
            LockService holder = clients.get(at);
            LockService next = clients.get((at + 1) % nodes.length);
            LockInstance lock = NLockFactory.getLock("order-" + at, LEASE_MS);
            soon(nodes[at] + " has nothing to release", false, () -> holder.unLock(lock));
            once("and grants a lock", true, () -> holder.lock(lock));
            once("the next node refuses it", false, () -> next.lock(lock));
            once("its holder releases it", true, () -> holder.unLock(lock));
            once("the next node grants it", true, () -> next.lock(lock));
            once("the first one refuses it", false, () -> holder.lock(lock));
            soon("until it expires", true, () -> holder.lock(lock));
        }
    }
}
