package org.apache.kafka.common.errors;

/**
 * Takes the place of Kafka's class of this name in the controllers that start at the hand-over. docs/guides/security.md says how.
 *
 * <p>StandardAuthorizer throws it until it has loaded its ACLs. Kafka's class has no error code, so the client gets UNKNOWN_SERVER_ERROR.
 * This one inherits NOT_CONTROLLER, after which a broker sends the request again. The request is refused in both cases.
 */
public class AuthorizerNotReadyException extends NotControllerException {
    private static final long serialVersionUID = 1L;

    public AuthorizerNotReadyException() {
        super("This controller has not loaded its ACLs yet.");
    }

    /** Prints the error code that a release gives this exception, to show that the two work together. */
    public static void main(String[] arguments) {
        System.out.println(org.apache.kafka.common.protocol.Errors.forException(new AuthorizerNotReadyException()));
    }
}
