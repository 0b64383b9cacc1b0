/**
 * The server of `archipelago dashboard`. Every local user can connect to its port, so it relays only for sessions, and
 * creates a session only for the code of a link that it has printed.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { AdminClient } from '../../api/client.ts';
import { createServer } from '../../api/node-http.ts';
import { ArchipelagoError, type Clock } from '../../base/index.ts';
import { limitConnections } from '../sockets/connection-limit.ts';
import { listenAt } from '../sockets/listeners.ts';
import { BrowserGate } from './browser-gate.ts';
import { LinkCodes } from './links.ts';
import { requireLoopbackHost } from './origin.ts';
import { peerUserId } from './peer-user.ts';
import { Relay } from './relay.ts';
import { pathOf, readBody, sendError, setProtectiveHeaders, Unauthenticated } from './responses.ts';
import type { Caller } from './sessions.ts';

const HOST = '127.0.0.1';
const TIMEOUTS = { headersTimeout: 10_000, requestTimeout: 30_000, connectionsCheckingInterval: 2_000 };
const MAX_CONNECTIONS = 256;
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
  readonly #relay: Relay;
  readonly #gate: BrowserGate<Caller>;
  readonly #server: Server;
  #origin = '';
  #announcedCode = '';
  /** The code to which `/open` redirects. */
  #openerCode = '';

  constructor(options: LocalDashboardOptions) {
    this.#options = options;
    this.#codes = new LinkCodes(options.clock);
    this.#relay = new Relay(options.locate);
    this.#server = createServer(TIMEOUTS, (request, response) => {
      this.#handle(request, response).catch((error: unknown) => sendError(response, error));
    });
    const protect = limitConnections(this.#server, MAX_CONNECTIONS);
    this.#gate = new BrowserGate({
      clock: options.clock,
      signInMethod: 'link',
      authenticate: (request) => this.#redeem(request),
      isValid: () => true,
      serve: (_caller, request, response) => {
        protect(request.socket);
        return this.#relay.forward(request, response);
      },
    });
  }

  async listen(): Promise<void> {
    const { port } = this.#options;
    await this.#gate.assets.load();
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
    this.#gate.close();
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.#server.closeAllConnections();
    await closed;
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    setProtectiveHeaders(response);
    requireLoopbackHost(request.headers);
    if (request.method === 'GET' && pathOf(request) === '/open') await this.#open(request, response);
    else if (!this.#gate.handle(request, response))
      throw new Unauthenticated('the request has no dashboard session', NEW_LINK_HINT);
  }

  async #open({ headers, socket }: IncomingMessage, response: ServerResponse): Promise<void> {
    // A browser sends `none` for a URL from its command line, and another value if a page has led here.
    const isOpener = this.#codes.isValid(this.#openerCode) && headers['sec-fetch-site'] === 'none';
    const isOwnUser = isOpener && (await peerUserId(socket)) === process.getuid?.();
    response.writeHead(303, { location: isOwnUser ? `/#code=${this.#openerCode}` : '/' }).end();
  }

  async #redeem(request: IncomingMessage): Promise<Caller> {
    const code = codeIn(await readBody(request, MAX_SIGN_IN_BYTES));
    if (this.#codes.redeem(code)) return { name: 'local', role: 'admin', expiresAt: null };
    // This gives a way on without a terminal. Other users cannot flood the output: the new link stays valid.
    if (!this.#codes.isValid(this.#announcedCode)) this.announceLink();
    throw new Unauthenticated('the link has been used or has expired', NEW_LINK_HINT);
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
