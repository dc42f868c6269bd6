import java.util.Map;
import java.util.Scanner;
import org.apache.hadoop.conf.Configuration;
import org.apache.iceberg.FileScanTask;
import org.apache.iceberg.catalog.TableIdentifier;
import org.apache.iceberg.rest.RESTCatalog;

/**
 * Has Iceberg's Java library parse the metadata and the manifests of tables in a directory. Each line of the input is
 * CATALOG_URL TABLE. It prints the number of data files, how many of them have deletes, and "exit STATUS".
 */
public class Plan {
    public static void main(String[] a) {
        for (var in = new Scanner(System.in); in.hasNext(); ) {
            try (var catalog = new RESTCatalog()) {
                catalog.setConf(new Configuration());
                catalog.initialize("lake", Map.of("uri", in.next(), "rest-metrics-reporting-enabled", "false"));
                int files = 0, withDeletes = 0;
                try (var tasks = catalog.loadTable(TableIdentifier.parse(in.next())).newScan().planFiles()) {
                    for (FileScanTask task : tasks) {
                        files++;
                        withDeletes += task.deletes().isEmpty() ? 0 : 1;
                    }
                }
                System.out.println(files + " " + withDeletes + "\nexit 0");
            } catch (Exception e) {
                System.out.println(e + "\nexit 1");
            }
        }
    }
}
