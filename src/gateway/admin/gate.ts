/** Admits or refuses each request before its body is read, ends streams with their credential, and audits. */
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { OperationId } from '../../api/admin.ts';
import { onAbort } from '../../api/jobs/job.ts';
import { type Principal, type Role, requireRole, SOCKET_CLIENT } from '../../api/roles.ts';
import { ArchipelagoError, type Clock, nextTurn } from '../../base/index.ts';
import { Unauthenticated } from '../dashboard/responses.ts';
import { hasSessionHeader, type Sessions } from '../dashboard/sessions.ts';
import type { AuditLog } from './audit-log.ts';
import { auditRecordOf, isChange, type Passage, targetOf } from './audit-record.ts';
import { type Authenticator, TOKEN_FILE_CALLER } from './authenticator.ts';
import { CommandQueue, isVolumeCommand } from './command-queue.ts';
import type { ListAccounts } from './redaction.ts';
import { RequestSlots } from './request-slots.ts';

declare module 'fastify' {
  interface FastifyContextConfig {
    /** The least role that may call the route; admin by default. A public route has no principal. */
    role?: Role | 'public';
    /** Absent for a route outside the contract. */
    operation?: OperationId;
  }
}

/** How often the credential of an open stream is checked. */
const RECHECK_MS = 500;

/** The parts of the gate that its node provides. */
export interface GateServices {
  readonly authenticator: Authenticator;
  readonly audit: AuditLog;
  readonly listAccounts: ListAccounts;
  /** Resolves to true if the TCP port must refuse all other roles. */
  servesOnlyReaders(): Promise<boolean>;
  /** Resolves a reference of the form `id:42` to the volume's name. Returns any other text unchanged. */
  nameOf(reference: string): string;
}

interface GateOptions extends GateServices {
  readonly sessions: Sessions;
  readonly clock: Clock;
  /** Returns true for a request on the admin socket. */
  isLocal(request: FastifyRequest): boolean;
  /** Exempts a TCP connection from eviction, until the returned function is called. */
  protect(request: FastifyRequest): () => void;
}

export class Gate {
  private readonly options: GateOptions;
  private readonly slots: RequestSlots;
  private readonly commands: CommandQueue;
  private readonly passages = new WeakMap<FastifyRequest, Passage>();

  constructor(options: GateOptions) {
    this.options = options;
    this.slots = new RequestSlots(options.clock);
    this.commands = new CommandQueue(options.clock);
  }

  /** Guards all routes of the server, including those that are added later. */
  install(app: FastifyInstance): void {
    app.addHook('onRequest', (request, reply) =>
      this.admit(request, reply, request.is404 ? 'reader' : request.routeOptions.config.role),
    );
    app.addHook('preHandler', async (request, reply) => {
      const { url = '' } = request.routeOptions;
      if (isVolumeCommand(url)) await this.commands.acquire(`${request.method} ${url}`, endOf(reply));
      // After a stall, a request is read before the EOF of a client that has given up. Two turns include one poll.
      if (isChange(request)) await nextTurn().then(nextTurn);
      // The request is audited as one without effect.
      if (reply.raw.destroyed || request.socket.readableEnded || request.socket.destroyed)
        throw new ArchipelagoError('unavailable', 'the client has disconnected');
      const passage = this.passages.get(request)!;
      // The client may have delayed the body, or waited in the queue.
      checkValid(passage.principal, reply);
      passage.target = this.nameOfTarget(request);
      passage.stage = 'handled';
    });
    app.addHook('preSerialization', async (request, reply) => {
      // A read that was admitted without a quorum may have waited for one, and the registry is up to date now.
      if (!isChange(request)) checkValid(this.passages.get(request)!.principal, reply);
    });
  }

  /** Throws unless the caller has the role. */
  async admit(request: FastifyRequest, reply: FastifyReply, role: Role | 'public' = 'admin'): Promise<void> {
    const { remoteAddress: address = 'unknown', remotePort: port = 0 } = request.socket;
    const peer = this.options.isLocal(request) ? null : { address, port };
    const passage: Passage = { peer, principal: null, stage: 'arrived', target: null };
    this.passages.set(request, passage);
    reply.raw.setHeader('x-request-id', request.id);
    const ended = endOf(reply);
    onAbort(ended, () => this.audit(request, reply, passage));
    try {
      if (role !== 'public') {
        passage.principal = peer === null ? SOCKET_CLIENT : await this.identify(request, reply);
        if (peer !== null) await this.admitRemote(request, reply, passage.principal, role, ended);
      }
      passage.stage = 'admitted';
    } catch (error) {
      passage.stage = 'refused';
      throw error;
    }
  }

  /** Returns the caller of an admitted request on a route that is not public. */
  principalOf(request: FastifyRequest): Principal {
    return this.passages.get(request)!.principal!;
  }

  private async identify(request: FastifyRequest, reply: FastifyReply): Promise<Principal> {
    const { authorization = '', 'x-archipelago-token': ownHeader } = request.headers;
    const token = typeof ownHeader === 'string' ? ownHeader : /^bearer +(.+)$/i.exec(authorization)?.[1];
    if (token === undefined && hasSessionHeader(request.headers))
      return this.options.sessions.authenticate(request.headers, reply.raw);
    const principal = token === undefined ? null : await this.options.authenticator.authenticate(token);
    if (principal !== null) return principal;
    throw challenge(reply, 'the bearer token is missing or wrong', "send the header 'Authorization: Bearer TOKEN'");
  }

  private async admitRemote(
    request: FastifyRequest,
    reply: FastifyReply,
    principal: Principal,
    role: Role,
    ended: AbortSignal,
  ): Promise<void> {
    checkValid(principal, reply);
    requireRole(principal, role, 'this request');
    // Clients of released versions use the token file, with any number of connections.
    if (principal.name === TOKEN_FILE_CALLER) this.options.protect(request);
    else {
      await this.slots.acquire(principal, ended);
      onAbort(ended, this.options.protect(request));
    }
    // A node that is cut off must neither start a change nor disclose a secret for a token that was revoked meanwhile.
    await this.options.authenticator.catchUp(principal, role !== 'reader');
    // Also for reads, so that no client goes on sending such a token unnoticed.
    if (principal.role !== 'reader' && (await this.options.servesOnlyReaders())) throw clearTextError(principal);
    checkValid(principal, reply);
    this.endWithCredential(reply, principal, ended);
  }

  /** Closes a response that has begun and stays open, once its credential is no longer valid. */
  private endWithCredential({ raw: response }: FastifyReply, principal: Principal, ended: AbortSignal): void {
    const { clock } = this.options;
    const check = () => {
      if (response.headersSent && !principal.isValid()) response.destroy();
      else timer = clock.setTimer(RECHECK_MS, check);
    };
    let timer = clock.setTimer(RECHECK_MS, check);
    onAbort(ended, () => timer.cancel());
  }

  private audit(request: FastifyRequest, reply: FastifyReply, passage: Passage): void {
    // This node may have lagged behind the creation of a volume.
    const target = passage.target === null ? this.nameOfTarget(request) : this.options.nameOf(passage.target);
    const record = auditRecordOf(request, reply.raw, { ...passage, target });
    if (record !== null) this.options.audit.record(record);
  }

  private nameOfTarget(request: FastifyRequest): string | null {
    const target = targetOf(request);
    return target && this.options.nameOf(target);
  }
}

/** Returns a signal that aborts when the response is complete, or the client has disconnected. */
function endOf({ raw: response }: FastifyReply): AbortSignal {
  const ended = new AbortController();
  if (response.destroyed) ended.abort();
  else response.once('close', () => ended.abort());
  return ended.signal;
}

function checkValid(principal: Principal | null, reply: FastifyReply): void {
  if (principal === null || principal.isValid()) return;
  if (principal.via === 'session') throw new Unauthenticated('the session has ended', 'sign in again');
  const hint = 'an admin can create a new one with `archipelago token create`';
  throw challenge(reply, `token '${principal.name}' has expired or was revoked`, hint);
}

function clearTextError({ name, role }: Principal): ArchipelagoError {
  const message = `this admin port has no TLS, so it serves only readers, but '${name}' has the role '${role}'`;
  return new ArchipelagoError('forbidden', message, {
    hint: "use a reader's token, or set 'http.cert' and 'http.key' in node.toml; on a trusted network, 'http.insecure'",
  });
}

function challenge(reply: FastifyReply, message: string, hint: string): ArchipelagoError {
  reply.headers({ 'www-authenticate': 'Bearer', connection: 'close' });
  return new ArchipelagoError('forbidden', message, { hint });
}
