/**
 * The server of `archipelago dashboard`. Every local user can connect to its port, so it relays only for sessions, and
 * creates a session only for the code of a link that it has printed.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { AdminClient } from '../../api/client/client.ts';
import { createServer } from '../../api/client/node-http.ts';
import type { Principal } from '../../api/roles.ts';
import { SESSION_OPERATIONS } from '../../api/sessions.ts';
import { ArchipelagoError, type Clock } from '../../base/index.ts';
import { limitConnections } from '../../sockets/connection-limit.ts';
import { listenAt } from '../../sockets/listeners.ts';
import { ASSETS } from './assets.ts';
import { LinkCodes } from './links.ts';
import { requireLoopbackHost, requireSameOrigin } from './origin.ts';
import { peerUserId } from './peer-user.ts';
import { Relay } from './relay.ts';
import { pathOf, readBody, sendError, sendJson, setProtectiveHeaders, Unauthenticated } from './responses.ts';
import { hasSessionHeader, Sessions } from './sessions.ts';

const HOST = '127.0.0.1';
const TIMEOUTS = { headersTimeout: 10_000, requestTimeout: 30_000, connectionsCheckingInterval: 2_000 };
const MAX_CONNECTIONS = 256;
const IDENTIFY_TIMEOUT_MS = 15_000;
const MAX_SIGN_IN_BYTES = 1024;
const NEW_LINK_HINT = 'open the newest link in the output of `archipelago dashboard`; Enter there prints another one';

export interface Link {
  readonly url: string;
  readonly expiresAt: string;
}

export interface LocalDashboardOptions {
  /** 0 selects a free port. */
  readonly port: number;
  readonly clock: Clock;
  /** Returns a node that responds. */
  locate(): Promise<AdminClient>;
  /** Shows a new link to the user. */
  announce(link: Link): void;
}

export class LocalDashboard {
  readonly #options: LocalDashboardOptions;
  readonly #codes: LinkCodes;
  readonly #sessions: Sessions;
  readonly #relay: Relay;
  readonly #server: Server;
  readonly #protect: (socket: Socket) => void;
  #origin = '';
  #announcedCode = '';
  /** The code to which `/open` redirects. */
  #openerCode = '';

  constructor(options: LocalDashboardOptions) {
    this.#options = options;
    this.#codes = new LinkCodes(options.clock);
    this.#sessions = new Sessions(options.clock);
    this.#relay = new Relay(options.locate, options.clock);
    this.#server = createServer(TIMEOUTS, (request, response) => {
      this.#handle(request, response).catch((error: unknown) => sendError(response, error));
    });
    this.#protect = limitConnections(this.#server, MAX_CONNECTIONS);
  }

  /** Rejects if no node responds, or if the node refuses this command's token. */
  async listen(): Promise<void> {
    const { port } = this.#options;
    await Promise.all([this.#identify(), ASSETS.link.load()]);
    const bound = await listenAt(this.#server, { host: HOST, port }, '--port').catch((cause: ArchipelagoError) => {
      const hint = 'choose another port with --port, or omit the option to use a free one';
      throw new ArchipelagoError(cause.code, cause.message, { cause, hint });
    });
    this.#origin = `http://${HOST}:${bound}`;
  }

  announceLink(): void {
    const { code, expiresAtMs } = this.#codes.create();
    this.#announcedCode = code;
    this.#options.announce({ url: `${this.#origin}/#code=${code}`, expiresAt: new Date(expiresAtMs).toISOString() });
  }

  /**
   * Returns a URL for the command line of a browser, which other users can read. It contains no secret, and signs in
   * once, only over a connection of this process's user.
   */
  createOpenerUrl(): string {
    this.#openerCode = this.#codes.create().code;
    return `${this.#origin}/open`;
  }

  async close(): Promise<void> {
    this.#sessions.endAll();
    this.#relay.close();
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.#server.closeAllConnections();
    await closed;
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { headers, method, socket } = request;
    setProtectiveHeaders(response);
    requireLoopbackHost(headers);
    const route = `${method} ${pathOf(request)}`;
    if (/^(GET|HEAD) \/(assets\/.*)?$/.test(route)) {
      const asset = await ASSETS.link.find(request);
      response.writeHead(200, asset.headers).end(asset.body);
    } else if (route === 'GET /open') {
      response.writeHead(303, { location: (await this.#isOpener(request)) ? `/#code=${this.#openerCode}` : '/' }).end();
    } else if (route === SESSION_OPERATIONS.createSession.route) {
      sendJson(response, 201, this.#sessions.create(await this.#redeem(request), headers));
    } else if (route === SESSION_OPERATIONS.endSession.route) {
      this.#sessions.signOut(headers, response);
      sendJson(response, 200, {});
    } else {
      if (!hasSessionHeader(headers)) throw new Unauthenticated('the request has no dashboard session', NEW_LINK_HINT);
      this.#sessions.authenticate(headers, response);
      this.#protect(socket);
      await this.#relay.forward(request, response);
    }
  }

  async #isOpener({ headers, socket }: IncomingMessage): Promise<boolean> {
    // A browser sends `none` for a URL from its command line, and another value if a page has led here.
    if (!this.#codes.isValid(this.#openerCode) || headers['sec-fetch-site'] !== 'none') return false;
    return (await peerUserId(socket)) === process.getuid?.();
  }

  /** A link stays unused if the request is refused for another reason, or if no node responds. */
  async #redeem(request: IncomingMessage): Promise<Principal> {
    requireSameOrigin(request.headers);
    const code = codeIn(await readBody(request, MAX_SIGN_IN_BYTES));
    const caller = this.#codes.isValid(code) ? await this.#identify() : null;
    if (caller !== null && this.#codes.redeem(code)) return caller;
    // This gives a way on without a terminal. Other users cannot flood the output: the new link stays valid.
    if (!this.#codes.isValid(this.#announcedCode)) this.announceLink();
    throw new Unauthenticated('the link has been used or has expired', NEW_LINK_HINT);
  }

  /** The node checks this command's credential for each relayed request, so the principal need not. */
  async #identify(): Promise<Principal> {
    const node = await this.#options.locate();
    const { name, role, via, expiresAt } = await node.request('whoAmI', {}, { timeoutMs: IDENTIFY_TIMEOUT_MS });
    return { name, role, via, expiresAt, isValid: () => true };
  }
}

function codeIn(body: Buffer): string {
  try {
    const { code } = JSON.parse(body.toString());
    if (typeof code === 'string') return code;
  } catch {
    // Malformed JSON gets the same error as a missing code.
  }
  throw new Unauthenticated('the sign-in request has no code of a link', NEW_LINK_HINT);
}
