package configuration;

import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.protocol.Errors;

/** Prints a line for each error of the protocol: its name, and whether it is retriable. */
public final class ErrorKinds {
    private ErrorKinds() { }

    public static void main(String[] arguments) {
        for (Errors error : Errors.values()) {
            System.out.println(error.name() + " " + (error.exception() instanceof RetriableException));
        }
    }
}
