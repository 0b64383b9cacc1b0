/** The admin HTTP server: the routes of the contract, error responses, probes and metrics. */
import { randomBytes } from 'node:crypto';
import type { IncomingMessage, RequestListener, Server } from 'node:http';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { AdminHandlers } from '../../api/handlers.ts';
import { ArchipelagoError, abbreviate, broken, type Clock, isLoopback, type Log } from '../../base/index.ts';
import { listenOnTcp, listenOnUnix, type TcpListen, type TcpListener } from '../../sockets/listeners.ts';
import type { SocketAccess } from '../../sockets/unix-socket.ts';
import { setProtectiveHeaders } from '../dashboard/responses.ts';
import { Sessions } from '../dashboard/sessions.ts';
import { addDashboardRoutes } from './dashboard-routes.ts';
import { Gate, type GateServices } from './gate.ts';
import type { JobTable } from './job-table.ts';
import { oneAtATime } from './pipelining.ts';
import { redactTokens } from './token-format.ts';

/** Error messages and hints quote parts of the request, which may have tens of thousands of unknown keys. */
const MAX_ERROR_CHARACTERS = 2_000;
const MAX_BODY_BYTES = 1024 * 1024;
/** Three characters for each byte of a percent-encoded name. */
const MAX_PARAMETER_LENGTH = 3 * 255;

export interface HttpServerOptions {
  handlers: AdminHandlers;
  jobs: JobTable;
  socketPath: string;
  access: SocketAccess;
  tcp: TcpListen | null;
  gate: GateServices;
  /** A prom-client registry, or an object with the same interface. */
  metrics: { contentType: string; metrics(): Promise<string> };
  /** Returns true if this node has a lease. */
  isReady(): boolean;
  clock: Clock;
  log: Log;
  version: string;
}

export interface HttpServer {
  /** Null without a TCP listener. */
  url: string | null;
  /** Reloads the TLS certificate, if there is one. */
  reload(): void;
  /** Stops listening, cancels running jobs and closes all connections. */
  close(): Promise<void>;
}

export async function startHttpServer(options: HttpServerOptions): Promise<HttpServer> {
  // Imported lazily, so that loading this module does not load fastify and zod.
  const [{ fastify }, { Dispatcher }, { ROUTES }, { openApiDocument }] = await Promise.all([
    import('fastify'),
    import('./dispatch.ts'),
    import('./routes.ts'),
    import('./openapi.ts'),
  ]);
  const dispatcher = new Dispatcher(options.handlers, options.jobs, options.gate.listAccounts, options.log);
  const localRequests = new WeakSet<IncomingMessage>();
  let tcp: TcpListener | null = null;
  const sessions = new Sessions(options.clock);
  const gate = new Gate({
    ...options.gate,
    sessions,
    clock: options.clock,
    isLocal: (request) => localRequests.has(request.raw),
    protect: (request) => tcp!.protect(request.socket),
  });
  const runId = randomBytes(4).toString('hex');
  let requests = 0;
  const app = fastify({
    logger: false,
    // No route has a JSON schema, and the default compilers take 2 MiB.
    schemaController: { compilersFactory: { buildValidator: noCompiler, buildSerializer: noCompiler } },
    genReqId: () => `req-${runId}-${++requests}`,
    bodyLimit: MAX_BODY_BYTES,
    routerOptions: { maxParamLength: MAX_PARAMETER_LENGTH },
    // A malformed URL fails before routing, and does not reach the error handler.
    frameworkErrors(error, request, reply) {
      const send = (thrown: unknown) => sendError(thrown, request, reply, options.log);
      gate.admit(request, reply, 'reader').then(() => send(error), send);
    },
  });
  app.setErrorHandler((error, request, reply) => sendError(error, request, reply, options.log));
  app.setNotFoundHandler((request) => {
    throw new ArchipelagoError('not-found', `there is no ${request.method} ${request.url}`, {
      hint: 'see /v1/openapi.json',
    });
  });
  gate.install(app);
  for (const route of ROUTES) {
    app.route({
      method: route.method,
      url: route.path,
      config: { role: route.role, operation: route.id },
      handler: (request, reply) => dispatcher.serve(route, gate.principalOf(request), request, reply),
    });
  }
  let document: object | undefined;
  app.get('/v1/openapi.json', { config: { role: 'reader' } }, () => {
    document ??= openApiDocument(ROUTES, options.version);
    return document;
  });
  addProbes(app, options);
  addDashboardRoutes(app, sessions, (request) => gate.principalOf(request));
  await app.ready();

  const servers: Server[] = [];
  const close = async () => {
    options.jobs.stopAll();
    sessions.endAll();
    await closeAll(app, servers);
    options.gate.audit.flush();
  };
  try {
    servers.push(
      await listenOnUnix(
        options.socketPath,
        options.access,
        oneAtATime((request, response) => {
          localRequests.add(request);
          app.routing(request, response);
        }),
      ),
    );
    const serveTcp: RequestListener = (request, response) => {
      setProtectiveHeaders(response);
      app.routing(request, response);
    };
    tcp = options.tcp === null ? null : await listenOnTcp(options.tcp, oneAtATime(serveTcp), options.log);
    if (tcp !== null) servers.push(tcp.server);
    if (options.tcp !== null && !options.tcp.tls && !isLoopback(options.tcp.host)) {
      const { host, port } = options.tcp;
      options.log.warn(
        { host, port },
        'the admin API is on the network without TLS, so its tokens are sent in clear text: ' +
          "set 'http.cert' and 'http.key'",
      );
    }
    return { url: tcp?.url ?? null, reload: () => tcp?.reload(), close };
  } catch (error) {
    await close();
    throw error;
  }
}

const noCompiler = () => broken('zod validates the requests of the admin API');

async function closeAll(app: FastifyInstance, servers: readonly Server[]): Promise<void> {
  await Promise.all(
    servers.map((server) => {
      const closed = new Promise<void>((resolve) => server.close(() => resolve()));
      server.closeAllConnections();
      return closed;
    }),
  );
  await app.close();
}

function addProbes(app: FastifyInstance, options: HttpServerOptions): void {
  app.get('/healthz', { config: { role: 'public' } }, () => ({ status: 'alive' }));
  app.get('/readyz', { config: { role: 'public' } }, () => {
    if (options.isReady()) return { status: 'ready' };
    throw new ArchipelagoError('unavailable', 'this node has no lease', {
      hint: 'it needs a quorum and the store; `archipelago health` shows what is missing',
    });
  });
  app.get('/metrics', { config: { role: 'reader' } }, async (_request, reply) => {
    reply.header('content-type', options.metrics.contentType);
    return options.metrics.metrics();
  });
}

function sendError(thrown: unknown, request: FastifyRequest, reply: FastifyReply, log: Log): void {
  // The client has disconnected.
  if (reply.raw.destroyed) return;
  const error = toApiError(thrown);
  if (error.code === 'internal')
    log.error(
      { err: thrown, method: request.method, url: redactTokens(request.url), requestId: request.id },
      'a request failed',
    );
  if (error.httpStatus === 401) reply.headers({ 'www-authenticate': 'Bearer', connection: 'close' });
  const { code, message, hint } = error;
  const body = {
    code,
    message: abbreviate(redactTokens(message), MAX_ERROR_CHARACTERS),
    hint: hint && abbreviate(redactTokens(hint), MAX_ERROR_CHARACTERS),
  };
  void reply
    .status(error.httpStatus)
    .header('content-type', 'application/json')
    .send(JSON.stringify({ error: body }));
}

/** Fastify's own errors concern the request: invalid JSON, a wrong media type, or a body that is too large. */
function toApiError(thrown: unknown): ArchipelagoError {
  if (thrown instanceof ArchipelagoError) return thrown;
  const { statusCode, code, message } = thrown as { statusCode?: number; code?: string; message?: string };
  if (code === 'FST_ERR_CTP_BODY_TOO_LARGE') {
    return new ArchipelagoError(
      'invalid-argument',
      `the request body is too large: the limit is ${MAX_BODY_BYTES} bytes`,
      {
        hint: 'the admin API takes only settings; data goes through NBD or the object gateway',
      },
    );
  }
  if (typeof code === 'string' && code.startsWith('FST_') && (statusCode ?? 400) < 500) {
    return new ArchipelagoError('invalid-argument', message ?? 'the request is malformed', {
      hint: "send JSON with the header 'content-type: application/json'",
    });
  }
  return ArchipelagoError.from(thrown, 'internal error');
}
