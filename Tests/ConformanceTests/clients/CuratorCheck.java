import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryOneTime;

/** Writes and reads a large value through Curator, and says who the server takes it for. */
public class CuratorCheck {
    public static void main(String[] arguments) throws Exception {
        try (CuratorFramework client = CuratorFrameworkFactory.newClient(arguments[0], new RetryOneTime(100))) {
            client.start();
            client.create().orSetData().creatingParentsIfNeeded().forPath("/curator/value", new byte[500_000]);
            System.out.println("read " + client.getData().forPath("/curator/value").length);
            for (var identity : client.getZookeeperClient().getZooKeeper().whoAmI()) {
                System.out.println(identity.getAuthScheme() + ": " + identity.getUser());
            }
        }
    }
}
