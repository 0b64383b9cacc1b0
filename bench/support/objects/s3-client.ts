/**
 * An S3 client with signature version 4, on plain sockets. It shares the cores with the server under test, and Node's
 * HTTP client would take as much CPU time as that server.
 */
import { createHmac, createSecretKey, hash, type KeyObject } from 'node:crypto';
import { connect, type Socket } from 'node:net';
import type { S3Access } from '../../../chaos/process/minio.ts';

export const REGION = 'us-east-1';
/** Larger bodies are unsigned, as SDKs send them over TLS. The client would otherwise spend its time on SHA-256. */
const MAX_SIGNED_BYTES = 8 << 20;
/** The rest of a response body is counted and dropped. */
const KEPT_BYTES = 4096;
const EMPTY_HASH = hash('sha256', '');
/** Each read is processed before the next one, so all connections share this buffer. */
const RECEIVED = Buffer.allocUnsafe(1 << 20);

/** A body that does not fit into memory. Each chunk is valid until the next one is requested. */
interface StreamedBody {
  readonly byteLength: number;
  readonly chunks: Iterable<Uint8Array>;
}

interface S3Response {
  readonly head: string;
  /** The beginning of the body. */
  text: string;
  bytes: number;
}

export class S3Client {
  private readonly access: S3Access;
  private readonly signal: AbortSignal;
  private readonly url: URL;
  private readonly idle: Connection[];
  private signing: { day: string; key: KeyObject } | null = null;

  /** `signal` prevents further requests. It uses the connections of `sibling`, if there is one. */
  constructor(access: S3Access, signal: AbortSignal, sibling?: S3Client) {
    this.idle = sibling?.idle ?? [];
    this.access = access;
    this.signal = signal;
    this.url = new URL(access.endpoint);
  }

  /** `target` is `BUCKET/KEY?QUERY`, with a sorted and encoded query. Throws unless the status is a success. */
  async ask(
    method: string,
    target: string,
    body: Uint8Array | StreamedBody | null = null,
    more?: Record<string, string>,
  ): Promise<S3Response> {
    this.signal.throwIfAborted();
    const [name = '', query = ''] = target.split('?');
    const path = `/${name.replaceAll(' ', '%20')}`;
    const isSigned = body instanceof Uint8Array && body.byteLength <= MAX_SIGNED_BYTES;
    const payload = body === null ? EMPTY_HASH : isSigned ? hash('sha256', body) : 'UNSIGNED-PAYLOAD';
    const length = body === null ? '' : `content-length:${body.byteLength}\r\n`;
    const headers = this.sign(method, path, query, payload, more);
    const head = `${method} ${path}${query && `?${query}`} HTTP/1.1\r\n${headers}${length}\r\n`;
    let connection = this.idle.pop();
    while (connection?.socket.destroyed) connection = this.idle.pop();
    connection ??= new Connection(this.url);
    const response = await connection.exchange(head, body);
    this.idle.push(connection);
    if (response.head.startsWith('HTTP/1.1 2')) return response;
    throw new Error(`${method} ${target} failed with ${response.head.slice(9, 12)}: ${response.text}`);
  }

  close(): void {
    for (const { socket } of this.idle.splice(0)) socket.destroy();
  }

  /** Returns the header lines. */
  private sign(method: string, path: string, query: string, payload: string, more?: Record<string, string>): string {
    const { accessKey, secretKey } = this.access;
    const time = new Date().toISOString().replace(/[-:]|\.\d+/g, '');
    const day = time.slice(0, 8);
    const scope = `${day}/${REGION}/s3/aws4_request`;
    if (this.signing?.day !== day) {
      const derive = (key: KeyObject, part: string) => createSecretKey(createHmac('sha256', key).update(part).digest());
      this.signing = { day, key: scope.split('/').reduce(derive, createSecretKey(`AWS4${secretKey}`, 'utf8')) };
    }
    let names = 'host;x-amz-content-sha256;x-amz-date';
    let lines = `host:${this.url.host}\nx-amz-content-sha256:${payload}\nx-amz-date:${time}\n`;
    if (more !== undefined) {
      const added = Object.entries(more).map(([name, value]) => `${name}:${value}`);
      const sorted = [...lines.trimEnd().split('\n'), ...added].sort();
      [names, lines] = [sorted.map((line) => line.split(':')[0]).join(';'), `${sorted.join('\n')}\n`];
    }
    const request = hash('sha256', `${method}\n${path}\n${query}\n${lines}\n${names}\n${payload}`);
    const signature = createHmac('sha256', this.signing.key).update(`AWS4-HMAC-SHA256\n${time}\n${scope}\n${request}`);
    const fields = `Credential=${accessKey}/${scope}, SignedHeaders=${names}, Signature=${signature.digest('hex')}`;
    return `${lines.replaceAll('\n', '\r\n')}authorization:AWS4-HMAC-SHA256 ${fields}\r\n`;
  }
}

const LAST_CHUNK = '\r\n0\r\n\r\n';

/** One request at a time. The response must not be one to a HEAD. */
class Connection {
  readonly socket: Socket;
  private pending = Promise.withResolvers<S3Response>();
  private response: S3Response | null = null;
  /** Null for a chunked body, which is XML and so cannot contain `LAST_CHUNK`. */
  private length: number | null = null;
  /** An incomplete head, or the last bytes of a chunked body. */
  private carried = '';

  constructor({ hostname: host, port }: URL) {
    const callback = (count: number) => {
      this.receive(RECEIVED.subarray(0, count));
      return true;
    };
    this.socket = connect({ host, port: Number(port), noDelay: true, onread: { buffer: RECEIVED, callback } });
    this.socket.on('error', (error) => this.pending.reject(error));
    this.socket.on('close', () => this.pending.reject(new Error('the server has closed the connection')));
  }

  exchange(head: string, body: Uint8Array | StreamedBody | null): Promise<S3Response> {
    this.pending = Promise.withResolvers();
    this.socket.cork();
    this.socket.write(head, 'latin1');
    if (body instanceof Uint8Array) this.socket.write(body);
    else if (body !== null) void this.stream(body.chunks);
    this.socket.uncork();
    return this.pending.promise;
  }

  private async stream(chunks: Iterable<Uint8Array>): Promise<void> {
    for (const chunk of chunks) if (await new Promise((resolve) => this.socket.write(chunk, resolve))) return;
  }

  private receive(received: Buffer): void {
    const bytes = this.response === null ? this.receiveHead(received) : received;
    const { response, length } = this;
    if (response === null) return;
    if (response.bytes < KEPT_BYTES) response.text += bytes.toString('latin1', 0, KEPT_BYTES);
    response.bytes += bytes.byteLength;
    if (length === null)
      this.carried = (this.carried + bytes.subarray(-LAST_CHUNK.length).toString('latin1')).slice(-LAST_CHUNK.length);
    if (length === null ? this.carried !== LAST_CHUNK : response.bytes < length) return;
    this.response = null;
    this.carried = '';
    this.pending.resolve(response);
  }

  /** Returns the bytes after the head. */
  private receiveHead(received: Buffer): Buffer {
    const bytes = this.carried === '' ? received : Buffer.concat([Buffer.from(this.carried, 'latin1'), received]);
    const end = bytes.indexOf('\r\n\r\n');
    if (end === -1) {
      this.carried = bytes.toString('latin1');
      return bytes;
    }
    const head = bytes.toString('latin1', 0, end);
    const isChunked = /^transfer-encoding: *chunked/im.test(head);
    this.length = isChunked ? null : Number(/^content-length: *(\d+)/im.exec(head)?.[1] ?? 0);
    this.response = { head, text: '', bytes: 0 };
    this.carried = '\r\n';
    return bytes.subarray(end + 4);
  }
}
