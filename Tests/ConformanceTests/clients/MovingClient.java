import java.util.ArrayList;
import java.util.concurrent.CountDownLatch;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.Watcher.Event.EventType;
import org.apache.zookeeper.ZooDefs.Ids;
import org.apache.zookeeper.ZooKeeper;

/**
 * Holds a lock and a watch, and writes until the watch fires. Then checks its session, its lock and every acknowledged
 * write, and prints the time of each write.
 */
public class MovingClient {
    public static void main(String[] arguments) throws Exception {
        var client = new ZooKeeper(arguments[0], 180_000, event -> {});
        var fired = new CountDownLatch(1);
        client.getData("/live/signal", event -> {
            if (event.getType() == EventType.NodeDataChanged) fired.countDown();
        }, null);
        var lock = client.create("/live/java-lock", null, Ids.OPEN_ACL_UNSAFE, CreateMode.EPHEMERAL);
        var written = new ArrayList<String>();
        var times = new ArrayList<Double>();
        System.out.println("ready");
        for (var isLast = false; !isLast; Thread.sleep(20)) {
            isLast = fired.getCount() == 0;
            try {
                written.add(client.create("/live/java/n-", null, Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT_SEQUENTIAL));
                times.add(System.currentTimeMillis() / 1000.0);
            } catch (KeeperException.ConnectionLossException unacknowledged) {
                isLast = false;
            }
        }
        var previous = "";
        for (var path : written) {
            if (path.compareTo(previous) <= 0 || client.exists(path, false) == null) throw new AssertionError(path);
            previous = path;
        }
        if (client.exists(lock, false).getEphemeralOwner() != client.getSessionId()) throw new AssertionError(lock);
        System.out.println(times);
        // The session stays open, so that its lock is part of the comparison of the trees.
        System.exit(0);
    }
}
