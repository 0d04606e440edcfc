// Two ways in which a Java application finds the primary. With Debian's libcurator-framework-java,
// libjackson2-databind-java and libpostgresql-jdbc-java:
//
//   export CLASSPATH=$(printf '/usr/share/java/%s.jar:' curator-framework curator-client guava zookeeper jackson-databind postgresql)
//   java FindPrimary.java jdbc pg1:5432,pg2:5432,pg3:5432
//   java FindPrimary.java curator zk1:2181,zk2:2181,zk3:2181/teams/db /service/demo
//
// It logs in with PGUSER and PGPASSWORD to PGDATABASE. ZOOKEEPER_LOGIN is USER:PASSWORD, if the nodes require that.

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.net.URI;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.util.concurrent.Callable;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.ExponentialBackoffRetry;
import org.apache.zookeeper.KeeperException;

public class FindPrimary {
    /** Longer than a failover, which can take the cluster's ttl. */
    static final Duration PATIENCE = Duration.ofSeconds(90);

    /** The host and port of the member that holds the leader key. It may not accept writes yet, or any more. */
    static String leaderAddress(CuratorFramework zookeeper, String cluster) throws Exception {
        String name = new String(zookeeper.getData().forPath(cluster + "/leader"), UTF_8);
        byte[] member = zookeeper.getData().forPath(cluster + "/members/" + name);
        String url = new ObjectMapper().readTree(member).path("conn_url").asText();
        if (url.isEmpty()) throw new KeeperException.NoNodeException(cluster + "/members/" + name);
        return URI.create(url).getAuthority();
    }

    /** Asks for the addresses again for each attempt. With targetServerType, the driver refuses a standby. */
    static Connection connect(Callable<String> addresses) throws Exception {
        long began = System.nanoTime();
        while (true) {
            try {
                String url = "jdbc:postgresql://" + addresses.call() + "/" + variable("PGDATABASE")
                        + "?targetServerType=primary&hostRecheckSeconds=0&connectTimeout=2&loginTimeout=10&tcpKeepAlive=true";
                return DriverManager.getConnection(url, variable("PGUSER"), System.getenv("PGPASSWORD"));
            } catch (SQLException | KeeperException.NoNodeException error) {
                if (isRefusedLogin(error) || System.nanoTime() - began > PATIENCE.toNanos()) throw error;
                Thread.sleep(200);
            }
        }
    }

    static boolean isRefusedLogin(Exception error) {
        return error instanceof SQLException refusal && String.valueOf(refusal.getSQLState()).startsWith("28");
    }

    static String variable(String name) {
        return System.getenv().getOrDefault(name, "postgres");
    }

    /** Only a primary can assign a transaction ID. */
    static void report(Callable<String> addresses) throws Exception {
        String query = "select host(inet_server_addr()), inet_server_port(), txid_current()";
        try (var connection = connect(addresses); var row = connection.createStatement().executeQuery(query)) {
            row.next();
            System.out.println(row.getString(1) + " port " + row.getInt(2) + " accepts writes");
        }
    }

    public static void main(String[] arguments) throws Exception {
        if (arguments.length == 2 && arguments[0].equals("jdbc")) {
            report(() -> arguments[1]);
        } else if (arguments.length == 3 && arguments[0].equals("curator")) {
            var builder = CuratorFrameworkFactory.builder().connectString(arguments[1])
                    .retryPolicy(new ExponentialBackoffRetry(200, 5));
            String login = System.getenv("ZOOKEEPER_LOGIN");
            if (login != null) builder.authorization("digest", login.getBytes(UTF_8));
            try (var zookeeper = builder.build()) {
                zookeeper.start();
                report(() -> leaderAddress(zookeeper, arguments[2]));
            }
        } else {
            System.err.println("usage: FindPrimary jdbc HOSTS | curator ENSEMBLE /NAMESPACE/SCOPE");
            System.exit(2);
        }
    }
}
