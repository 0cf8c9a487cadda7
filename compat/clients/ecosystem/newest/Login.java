package tandem;

import java.util.Properties;

/** The settings of a client that logs in at a target of `tandem up --auth`. */
final class Login {
    private Login() {
    }

    static Properties at(String node) {
        Properties properties = new Properties();
        properties.setProperty("serverAddr", node);
        properties.setProperty("username", "nacos");
        properties.setProperty("password", "nacos");
        return properties;
    }
}
