package org.apache.kafka.common.utils;

import java.io.InputStream;
import java.nio.ByteBuffer;

/** Where version 1.0.0 of Aiven's plugin for remote storage, the last that was published, looks for what Kafka 4.4 has elsewhere. */
public final class ByteBufferInputStream extends InputStream {
    private final ByteBuffer buffer;

    public ByteBufferInputStream(ByteBuffer buffer) { this.buffer = buffer; }

    @Override public int read() { return buffer.hasRemaining() ? buffer.get() & 0xff : -1; }

    @Override public int read(byte[] b, int off, int len) {
        if (len == 0) return 0;
        if (!buffer.hasRemaining()) return -1;
        int n = Math.min(len, buffer.remaining());
        buffer.get(b, off, n);
        return n;
    }
}
