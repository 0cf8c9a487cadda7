package tandem;

import static java.util.concurrent.TimeUnit.SECONDS;
import static tandem.Steps.once;
import static tandem.Steps.soon;

import com.alibaba.nacos.client.lock.NacosLockService;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Lock;

/** The Java client 3.3: locks with owners, between clients at three nodes. */
public final class OwnedLocks {
    /** Longer than the 30 s after which a lock expires unless its client renews it. */
    private static final long LONG_MS = 35_000;
    private static final int ROUNDS = 10;

    private OwnedLocks() {
    }

    /** The second argument has the addresses of all nodes, separated by commas. */
    public static void main(String[] arguments) {
        Steps.run(OwnedLocks::run, arguments[1]);
    }

    private static <T> FutureTask<T> inThread(Callable<T> work) {
        FutureTask<T> task = new FutureTask<>(work);
        new Thread(task).start();
        return task;
    }

    private static boolean takeAndRelease(Lock lock, long seconds) throws InterruptedException {
        boolean isTaken = lock.tryLock(seconds, SECONDS);
        if (isTaken) {
            lock.unlock();
        }
        return isTaken;
    }

    private static void run(String servers) throws Exception {
        List<NacosLockService> clients = new ArrayList<>();
        for (String node : servers.split(",")) {
            clients.add(new NacosLockService(Login.at(node)));
        }
        Lock own = clients.get(0).getReentrantLock("report");
        Lock other = clients.get(clients.size() - 1).getReentrantLock("report");
        soon("a free lock is granted", true, own::tryLock);
        once("its owner enters it again", true, own::tryLock);
        once("another thread of that client is refused", false, () -> inThread(own::tryLock).get());
        own.unlock();
        once("after one release another client waits in vain", false, () -> other.tryLock(1, SECONDS));

        FutureTask<Boolean> interrupted = inThread(() -> takeAndRelease(other, 100));
        Thread.sleep(LONG_MS);
        once("renewals keep it beyond its time", false, () -> interrupted.isDone() || other.tryLock());
        interrupted.cancel(true);
        FutureTask<Boolean> waiting = inThread(() -> takeAndRelease(other, 100));
        Thread.sleep(1_000);
        own.unlock();
        once("a waiter gets it at once, after a cancelled one", true, () -> waiting.get(5, SECONDS));

        AtomicInteger count = new AtomicInteger();
        List<FutureTask<Boolean>> workers = new ArrayList<>();
        for (NacosLockService client : clients) {
            workers.add(inThread(() -> countSlowly(client.getNonReentrantLock("counter"), count)));
        }
        for (FutureTask<Boolean> worker : workers) {
            once("a client has all its turns at a lock that is not reentrant", true, () -> worker.get(30, SECONDS));
        }
        once("no two turns have overlapped", ROUNDS * clients.size(), count::get);
    }

    private static boolean countSlowly(Lock lock, AtomicInteger count) throws InterruptedException {
        for (int round = 0; round < ROUNDS; round++) {
            lock.lock();
            int before = count.get();
            Thread.sleep(20);
            count.set(before + 1);
            lock.unlock();
        }
        return true;
    }
}
