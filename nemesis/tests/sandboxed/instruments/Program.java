// Usage: Program DIRECTORY IP PORT. See ../instruments.rs.

import java.io.FileOutputStream;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.Date;
import java.util.concurrent.locks.ReentrantLock;

class Program {
    static void require(boolean condition, String description) {
        if (!condition) {
            throw new AssertionError(description);
        }
    }

    public static void main(String[] arguments) throws Exception {
        long before = System.currentTimeMillis();
        long instant = Instant.now().toEpochMilli();
        require(before <= instant && instant <= System.currentTimeMillis(), "the clocks differ");
        System.out.println("clocks agree");

        ReentrantLock lock = new ReentrantLock();
        lock.lock();
        long deadline = System.currentTimeMillis() + 20;
        require(!lock.newCondition().awaitUntil(new Date(deadline)), "the wait was signaled");
        require(System.currentTimeMillis() >= deadline, "the wait ended early");
        System.out.println("wait timed out on time");

        Path created = Path.of(arguments[0], "new");
        try (FileOutputStream output = new FileOutputStream(created.toFile())) {
            output.write("hello".getBytes());
            output.getFD().sync();
        }
        Path file = Files.move(created, created.resolveSibling("file"));
        long modified = Files.getLastModifiedTime(file).toMillis();
        require(before <= modified && modified <= System.currentTimeMillis(), "a wrong file time");
        System.out.println("file has " + Files.size(file) + " bytes and a current time");

        try (Socket socket = new Socket(arguments[1], Integer.parseInt(arguments[2]))) {
            socket.getOutputStream().write("ping".getBytes());
            System.out.println("server sent " + new String(socket.getInputStream().readNBytes(4)));
        }

        int code = new ProcessBuilder("sh", "-c", "exit 7").start().waitFor();
        System.out.println("child exited with " + code);
    }
}
