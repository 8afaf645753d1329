import java.util.List;
import java.util.Map;
import javax.security.auth.login.AppConfigurationEntry;
import javax.security.auth.login.AppConfigurationEntry.LoginModuleControlFlag;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.config.ConfigException;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler;
import org.apache.kafka.common.utils.Utils;

/** Sets up the token validator of the listener CONTROLLER from each file, as a server does when it opens that listener. */
public final class TokenValidator {
    private TokenValidator() {}

    /** Prints for each file whether the validator starts. */
    public static void main(String[] files) throws Exception {
        String module = OAuthBearerLoginModule.class.getName();
        var login = new AppConfigurationEntry(module, LoginModuleControlFlag.REQUIRED, Map.of());
        for (String file : files) {
            var config = KafkaConfig.fromProps(Utils.loadProps(file), false);
            var validator = new OAuthBearerValidatorCallbackHandler();
            try {
                validator.configure(config.valuesWithPrefixOverride("listener.name.controller."), "OAUTHBEARER", List.of(login));
                System.out.println("validator: starts");
            } catch (ConfigException refusal) {
                System.out.println("validator: " + refusal.getMessage());
            }
        }
        System.exit(0);
    }
}
