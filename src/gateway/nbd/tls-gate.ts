/**
 * Authenticates the clients of a TLS port: the protocol's FORCEDTLS mode, from the greeting to a verified certificate.
 * Until then a client reaches no other code of the server, so it negotiates nothing and holds no buffer of the pool.
 */
import { constants } from 'node:crypto';
import type { Server, Socket } from 'node:net';
import { createServer, type DetailedPeerCertificate, type TLSSocket, type Server as TlsServer } from 'node:tls';
import { type Clock, type Log, Turns } from '../../base/index.ts';
import * as nbd from '../../nbd/protocol.ts';
import type { ClientAuthorities } from '../../sockets/authorities.ts';
import { followCertificates, type MutualTlsFiles } from '../../sockets/certificates.ts';
import { limitConnections } from '../../sockets/connection-limit.ts';
import { LogLimit } from './log-limit.ts';
import { encodeGreeting, encodeReply, HANDSHAKE_FLAGS, MAX_OPTION_BYTES } from './options.ts';

/** The number of options that a client may send up to STARTTLS. */
const MAX_OPTIONS = 16;
/** A resumed session would skip the verification of the certificate, and a renegotiation could replace it. */
const SECURE_OPTIONS = constants.SSL_OP_NO_TICKET | constants.SSL_OP_NO_RENEGOTIATION;
const NO_TLS = 'the client did not start TLS';

export interface TlsGateOptions {
  readonly files: MutualTlsFiles;
  /** Beyond this number, a new connection displaces an unauthenticated one. */
  readonly maxConnections: number;
  readonly timeoutMs: number;
  readonly clock: Clock | null;
  readonly log: Log;
}

export interface AuthenticatedClient {
  readonly socket: TLSSocket;
  /** The common name in the subject of its certificate. */
  readonly name: string;
  /** The handshake flags with which it responded to the greeting. */
  readonly flags: number;
}

export class TlsGate {
  private readonly options: TlsGateOptions;
  private readonly tls: TlsServer;
  private readonly protect: (socket: Socket) => void;
  private readonly logLimit: LogLimit;
  /** A TLS handshake costs about a millisecond of the thread that serves all guests. */
  private readonly turns = new Turns();
  private readonly pending = new Set<Socket>();
  private readonly handshakes = new WeakMap<Socket, PromiseWithResolvers<TLSSocket>>();
  private readonly admitted = new Map<TLSSocket, { address: string; chain: Buffer<ArrayBuffer>[] }>();
  private authorities: ClientAuthorities | undefined;

  /** `listener` must not be listening yet. While the files have never been usable, every TLS handshake fails. */
  constructor(listener: Server, options: TlsGateOptions) {
    this.options = options;
    this.logLimit = new LogLimit(options.clock);
    this.protect = limitConnections(listener, options.maxConnections);
    this.tls = createServer({ requestCert: true, rejectUnauthorized: true });
    this.tls.on('secureConnection', (socket) => {
      // The record after the handshake may be invalid, and Node leaves a socket open after such an error.
      socket.on('error', () => socket.destroy());
      this.handshakes.get(tcpSocketOf(socket))?.resolve(socket);
    });
    this.tls.on('tlsClientError', (error: NodeJS.ErrnoException, socket) => {
      const reason = `the TLS handshake failed: ${socket.authorizationError ?? error.code ?? error.message}`;
      this.handshakes.get(tcpSocketOf(socket))?.reject(new Error(reason));
    });
    const source = { table: 'nbd', files: options.files, log: options.log };
    const load = followCertificates(listener, source, (context, authorities) => {
      this.tls.setSecureContext({ ...context, secureOptions: SECURE_OPTIONS });
      this.authorities = authorities;
      this.disconnectRevoked();
    });
    load();
  }

  /** Resolves to null if the client is refused, and its connection closed. `address` is for the log. */
  async admit(socket: Socket, address: string): Promise<AuthenticatedClient | null> {
    const { clock, timeoutMs, log } = this.options;
    const timer = clock?.setTimer(timeoutMs, () => socket.destroy(new Error('the NBD handshake timed out')));
    // An error closes the socket, and that ends the current step.
    socket.on('error', () => undefined);
    this.pending.add(socket);
    try {
      const flags = await receiveStartTls(socket);
      await this.turns.next();
      // A reload during the handshake does not change its context.
      const { authorities } = this;
      const secure = await this.startTls(socket);
      const certificate = secure.getPeerCertificate(true);
      const name: unknown = certificate.subject?.CN;
      if (typeof name !== 'string') throw new Error("the client's certificate must have exactly one common name");
      const refusal = authorities!.refusalOf(secure.getPeerX509Certificate()!, clock?.wallMs() ?? 0);
      if (refusal !== null) throw new Error(`the TLS handshake failed: ${refusal}`);
      const chain = chainOf(certificate);
      if (this.authorities !== authorities && this.authorities!.revokes(chain))
        throw new Error('the TLS handshake failed: CERT_REVOKED');
      this.admitted.set(secure, { address, chain });
      secure.once('close', () => this.admitted.delete(secure));
      // As without TLS, a client that has closed its side still gets its replies.
      secure.allowHalfOpen = true;
      this.protect(secure);
      return { socket: secure, name, flags };
    } catch (error) {
      const { message: reason } = socket.errored ?? (error as Error);
      if (this.logLimit.admit()) log.warn({ client: address, reason }, 'refused an NBD client without authentication');
      socket.destroy();
      return null;
    } finally {
      timer?.cancel();
      this.pending.delete(socket);
    }
  }

  /** Disconnects the clients that are not authenticated yet. */
  close(): void {
    for (const socket of this.pending) socket.destroy();
  }

  private disconnectRevoked(): void {
    for (const [socket, { address, chain }] of this.admitted) {
      if (!this.authorities!.revokes(chain)) continue;
      this.options.log.warn({ client: address }, 'disconnecting an NBD client whose certificate was revoked');
      socket.destroy();
    }
  }

  private startTls(socket: Socket): Promise<TLSSocket> {
    if (!socket.writable) throw new Error(NO_TLS);
    if (socket.readableLength > 0) throw new Error('the client sent data behind STARTTLS');
    const handshake = Promise.withResolvers<TLSSocket>();
    this.handshakes.set(socket, handshake);
    socket.write(encodeReply(nbd.OPT_STARTTLS, nbd.REP_ACK, ''));
    this.tls.emit('connection', socket);
    return handshake.promise;
  }
}

/** Greets the client, and refuses its options up to a valid STARTTLS. Returns the client's handshake flags. */
async function receiveStartTls(socket: Socket): Promise<number> {
  socket.setNoDelay(true).write(encodeGreeting());
  const flags = (await receive(socket, 4)).readUInt32BE();
  if ((flags | nbd.FLAG_NO_ZEROES) !== HANDSHAKE_FLAGS) throw new Error('the client sent no fixed newstyle handshake');
  for (let count = 0; count < MAX_OPTIONS; count++) {
    const header = await receive(socket, nbd.OPTION_HEADER_BYTES);
    if (header.readUInt32BE(0) !== nbd.OPTION_MAGIC_HIGH || header.readUInt32BE(4) !== nbd.OPTION_MAGIC_LOW)
      throw new Error('invalid NBD option magic');
    const [option, length] = [header.readUInt32BE(8), header.readUInt32BE(12)];
    if (option === nbd.OPT_STARTTLS && length === 0) return flags;
    if (option === nbd.OPT_ABORT) socket.write(encodeReply(option, nbd.REP_ACK, ''));
    // EXPORT_NAME has no error reply.
    if (option === nbd.OPT_ABORT || option === nbd.OPT_EXPORT_NAME || length > MAX_OPTION_BYTES) break;
    if (length > 0) await receive(socket, length);
    socket.write(
      option === nbd.OPT_STARTTLS
        ? encodeReply(option, nbd.REP_ERR_INVALID, 'the option takes no data')
        : encodeReply(option, nbd.REP_ERR_TLS_REQD, 'this port requires TLS with a client certificate'),
    );
  }
  throw new Error(NO_TLS);
}

function receive(socket: Socket, length: number): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const attempt = (): void => {
      // At the end of the stream, `read` returns what is left.
      const bytes: Buffer | null = socket.read(length);
      if (bytes === null && !socket.destroyed) return;
      socket.off('readable', attempt).off('close', attempt);
      if (bytes?.length === length) resolve(bytes);
      else reject(new Error(NO_TLS));
    };
    socket.on('readable', attempt).on('close', attempt);
    attempt();
  });
}

/** Returns the certificate and its issuers in DER. A root is its own issuer. */
function chainOf(certificate: DetailedPeerCertificate): Buffer<ArrayBuffer>[] {
  const chain = new Set([certificate]);
  for (const { issuerCertificate } of chain) if (issuerCertificate) chain.add(issuerCertificate);
  return [...chain].map(({ raw }) => raw);
}

/** Uses a private field, because a TLS socket that has failed no longer has an address. */
function tcpSocketOf(socket: TLSSocket): Socket {
  return (socket as unknown as { _parent: Socket })._parent;
}
