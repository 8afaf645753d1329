package plugins;

import java.util.Map;

import org.apache.kafka.common.security.auth.AuthenticationContext;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder;

/** The login root is the user admin, and the login admin is not, so a controller that goes by logins lets the wrong client in. */
public class SwappingBuilder extends DefaultKafkaPrincipalBuilder {
    private static final Map<String, String> USERS = Map.of("root", "admin", "admin", "visitor");

    public SwappingBuilder() {
        super(null, null);
    }

    @Override
    public KafkaPrincipal build(AuthenticationContext context) {
        KafkaPrincipal login = super.build(context);
        return USERS.containsKey(login.getName()) ? new KafkaPrincipal(KafkaPrincipal.USER_TYPE, USERS.get(login.getName())) : login;
    }
}
