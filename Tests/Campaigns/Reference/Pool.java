// java Pool.java NOTES URL [NOTES URL]...: the application of pool.py, with JDBC behind HikariCP.

import com.zaxxer.hikari.HikariDataSource;
import java.io.FileOutputStream;
import java.io.PrintStream;
import java.sql.SQLException;
import java.util.concurrent.Executors;

public class Pool {
    static final int THREADS = 3;
    static final String UPDATE = "insert into totals values (?, 1) on conflict (writer) do update set count = totals.count + 1";

    static Void work(int number, HikariDataSource pool, String row, PrintStream notes) throws InterruptedException {
        while (true) {
            double began = System.nanoTime() / 1e9;
            try (var link = pool.getConnection(); var update = link.prepareStatement(UPDATE)) {
                update.setString(1, row);
                update.execute();
                Thread.sleep((long) (Math.random() * 100));
                link.commit();
                notes.print(number + " " + began + " " + System.nanoTime() / 1e9 + "\n");
            } catch (SQLException error) {
                System.err.println(error);
            }
            Thread.sleep(100);
        }
    }

    public static void main(String[] arguments) throws Exception {
        var threads = Executors.newCachedThreadPool();
        for (int index = 0; index < arguments.length; index += 2) {
            String path = arguments[index];
            var notes = new PrintStream(new FileOutputStream(path, true));
            var pool = new HikariDataSource();
            pool.setJdbcUrl(arguments[index + 1]);
            pool.setMaximumPoolSize(THREADS + 1);
            pool.setAutoCommit(false);
            for (int count = 0; count < THREADS; count++) {
                int number = count;
                threads.submit(() -> work(number, pool, path, notes));
            }
        }
    }
}
