package tandem;

import static tandem.Steps.once;
import static tandem.Steps.soon;

import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.config.ConfigService;
import com.alibaba.nacos.api.exception.NacosException;
import java.net.http.HttpResponse;
import java.util.List;
import java.util.Map;
import java.util.Properties;

/** Logins of the users in compat/cases/ldap: at the route that the official console uses, and by the Java client. */
public final class Directory {
    private static final String REJECTED = "rejected";
    /** The harness' header for members. It stands in for the administrator, whom a new Nacos 3 with LDAP lacks. */
    private static final String[] IDENTITY = {"test-identity", "of-a-test-cluster"};
    /** Name, password, and the user that the server logs in. */
    private static final List<List<String>> LOGINS = List.of(
            List.of("ann", "ann-secret", "LDAP_ann"),
            List.of("bob", "bob-secret", "LDAP_bob"),
            List.of("a(b)*", "odd-secret", "LDAP_a(b)*"),
            List.of("ann", "wrong", REJECTED),
            List.of("ann", "", REJECTED),
            List.of("an*", "ann-secret", REJECTED),
            List.of("ann)(uid=ann", "ann-secret", REJECTED),
            List.of("twice", "twice-secret", REJECTED),
            List.of("eve", "ann-secret", REJECTED));

    private Directory() {
    }

    /** The argument is the address of the server. */
    public static void main(String[] arguments) {
        Steps.run(Directory::run, arguments[0]);
    }

    private static void run(String server) throws Exception {
        String token = logIn(server, "nacos", "nacos", "accessToken");
        once("a local user", 200, () -> Http.send("POST", server, "/v3/auth/user",
                Map.of("accessToken", token, "username", "local", "password", "local-secret"), IDENTITY).statusCode());
        soon("logs in", "local", () -> logIn(server, "local", "local-secret", "username"));
        for (List<String> login : LOGINS) {
            once(login.toString(), login.get(2), () -> logIn(server, login.get(0), login.get(1), "username"));
        }
        once("a role for a user of the directory", 200, () -> Http.send("POST", server, "/v3/auth/role",
                Map.of("accessToken", token, "role", "dev", "username", "LDAP_ann"), IDENTITY).statusCode());
        soon("and a permission", 200, () -> Http.send("POST", server, "/v3/auth/permission",
                Map.of("accessToken", token, "role", "dev", "resource", "dev:*:*", "action", "rw"), IDENTITY).statusCode());
        ConfigService ann = client(server, "ann", "ann-secret");
        soon("that user's client publishes", true, () -> ann.publishConfig("app", "ldap", "a=1"));
        soon("and reads", "a=1", () -> read(ann));
        once("a user without the role is rejected", REJECTED, () -> read(client(server, "bob", "bob-secret")));
        once("and so is a wrong password", REJECTED, () -> read(client(server, "ann", "wrong")));
    }

    private static String logIn(String server, String name, String password, String field) throws Exception {
        HttpResponse<String> response = Http.send("POST", server, "/v3/auth/user/login",
                Map.of("username", name, "password", password));
        String[] parts = response.body().split("\"" + field + "\":\"");
        return response.statusCode() == 200 && parts.length > 1 ? parts[1].split("\"")[0] : REJECTED;
    }

    private static ConfigService client(String server, String name, String password) throws NacosException {
        Properties properties = new Properties();
        properties.putAll(Map.of("serverAddr", server, "namespace", "dev", "username", name, "password", password));
        return NacosFactory.createConfigService(properties);
    }

    private static String read(ConfigService configs) throws NacosException {
        try {
            return configs.getConfig("app", "ldap", 3000);
        } catch (NacosException error) {
            if (error.getErrCode() == NacosException.NO_RIGHT) {
                return REJECTED;
            }
            throw error;
        }
    }
}
