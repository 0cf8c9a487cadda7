package tandem;

/** The service of the providers in {@link Dubbo}. */
public interface Stock {
    /** The name of the application that responds. */
    String who();
}
