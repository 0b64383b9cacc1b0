/** Admits or refuses each request, before its body is read. */
import type { FastifyReply, FastifyRequest } from 'fastify';
import { hasRole, type Principal, type Role, SOCKET_CLIENT } from '../../api/roles.ts';
import { ArchipelagoError, type Log } from '../../base/index.ts';
import { hasSessionHeader, type Sessions } from '../dashboard/sessions.ts';
import type { Authenticator } from './authenticator.ts';

declare module 'fastify' {
  interface FastifyContextConfig {
    /** The least role that may call the route; admin by default. A public route has no principal. */
    role?: Role | 'public';
  }
}

/** Beyond this, the counts of refused requests start again. */
const MAX_COUNTED_ADDRESSES = 1024;

export interface GateOptions {
  readonly log: Log;
  readonly authenticator: Authenticator;
  readonly sessions: Sessions;
  /** Returns true for a request on the admin socket. */
  isLocal(request: FastifyRequest): boolean;
  /** Called for a request on TCP once its caller is authenticated. */
  authenticated(request: FastifyRequest): void;
}

export class Gate {
  private readonly options: GateOptions;
  private readonly logRefusal: (request: FastifyRequest) => void;
  private readonly principals = new WeakMap<FastifyRequest, Principal>();

  constructor(options: GateOptions) {
    this.options = options;
    this.logRefusal = refusalLog(options.log);
  }

  /** Throws unless the caller has the role. */
  async admit(request: FastifyRequest, reply: FastifyReply, role: Role | 'public' = 'admin'): Promise<void> {
    if (role === 'public') return;
    const principal = await this.identify(request, reply);
    this.principals.set(request, principal);
    if (principal.via !== 'socket') this.options.authenticated(request);
    if (hasRole(principal.role, role)) return;
    throw new ArchipelagoError(
      'forbidden',
      `this request needs the role '${role}', but '${principal.name}' has the role '${principal.role}'`,
      { hint: `ask an admin for a token: archipelago token create NAME --role ${role}` },
    );
  }

  /** Returns the caller of an admitted request on a route that is not public. */
  principalOf(request: FastifyRequest): Principal {
    return this.principals.get(request)!;
  }

  private async identify(request: FastifyRequest, reply: FastifyReply): Promise<Principal> {
    if (this.options.isLocal(request)) return SOCKET_CLIENT;
    const token = /^bearer +(.+)$/i.exec(request.headers.authorization ?? '')?.[1];
    if (token === undefined && hasSessionHeader(request.headers))
      return this.options.sessions.authenticate(request.headers, reply.raw);
    const principal = token === undefined ? null : await this.options.authenticator.authenticate(token);
    if (principal !== null) return principal;
    this.logRefusal(request);
    reply.headers({ 'www-authenticate': 'Bearer', connection: 'close' });
    throw new ArchipelagoError('forbidden', 'the bearer token is missing or wrong', {
      hint: "send the header 'Authorization: Bearer TOKEN'",
    });
  }
}

/**
 * Logs the 1st, 2nd, 4th, 8th… refusal of each address, so that a client cannot fill the log. The URL is left out: it
 * may contain a token.
 */
function refusalLog(log: Log): (request: FastifyRequest) => void {
  const counts = new Map<string, number>();
  return ({ method, socket: { remoteAddress: from = 'unknown' } }) => {
    if (!counts.has(from) && counts.size >= MAX_COUNTED_ADDRESSES) counts.clear();
    const refusals = (counts.get(from) ?? 0) + 1;
    counts.set(from, refusals);
    if (Number.isInteger(Math.log2(refusals)))
      log.warn({ from, method, refusals }, 'refused a request with a missing or wrong bearer token');
  };
}
