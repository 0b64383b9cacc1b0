/** Serves one operation: validation, the handler, redaction, and the response for its kind. */
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { MessageSource } from '../../api/events.ts';
import type { AdminHandlers, RequestContext, Stream } from '../../api/handlers.ts';
import { type Job, onAbort } from '../../api/jobs/job.ts';
import { JOB_HEADER, jobPath } from '../../api/jobs/jobs.ts';
import { hasRole, type Principal, requireRole } from '../../api/roles.ts';
import { ArchipelagoError, type Log } from '../../base/index.ts';
import { sendEvents, withLastEventId } from './event-stream.ts';
import type { JobTable } from './job-table.ts';
import { streamIfLong } from './long-list.ts';
import { createRedact, type ListAccounts, type Redact, redactError } from './redaction.ts';
import { parseInput, type Route } from './routes.ts';

export class Dispatcher {
  private readonly handlers: AdminHandlers;
  private readonly log: Log;
  private readonly jobs: JobTable;
  private readonly redact: Redact;

  constructor(handlers: AdminHandlers, jobs: JobTable, listAccounts: ListAccounts, log: Log) {
    this.redact = createRedact(listAccounts);
    this.jobs = jobs;
    this.handlers = handlers;
    this.log = log;
  }

  async serve(route: Route, principal: Principal, request: FastifyRequest, reply: FastifyReply): Promise<unknown> {
    const input = parseInput(route, route.kind === 'events' ? withLastEventId(request) : request);
    const redact = this.redactFor(principal);
    // The matches of a filter would confirm a guessed path.
    if (redact(input.query) !== input.query) requireRole(principal, 'operator', 'filtering by an object path');
    const connection = new AbortController();
    if (reply.raw.destroyed) connection.abort();
    else reply.raw.once('close', () => connection.abort());
    const context = { principal, signal: connection.signal, requestId: request.id };
    try {
      return await this.run(route, input, context, reply);
    } catch (error) {
      throw redactError(error, redact);
    }
  }

  private redactFor({ role }: Principal): Redact {
    return hasRole(role, 'operator') ? (value) => value : this.redact;
  }

  private async run(route: Route, input: object, context: RequestContext, reply: FastifyReply): Promise<unknown> {
    const { principal, signal } = context;
    const redact = this.redactFor(principal);
    // The input has passed the schemas from which the handler's type derives.
    const handler = this.handlers[route.id] as (input: object, context: RequestContext) => unknown;
    if (route.kind === 'job' || route.kind === 'stream') this.jobs.checkCapacity(principal.role);
    const result = await handler(input, context);
    if (route.kind === 'events') {
      const source = result as MessageSource;
      return sendEvents((send) => source((messages) => send(redact(messages))), reply, signal, this.log);
    }
    if (route.kind === 'stream') return this.stream(route, result as Stream<unknown>, context, reply);
    if (route.kind === 'job') return this.job(route, result as Job<unknown>, context, reply);
    return respond(route, result, reply, redact);
  }

  /** A job continues when its client disconnects. */
  private async job(route: Route, job: Job<unknown>, context: RequestContext, reply: FastifyReply): Promise<unknown> {
    const id = this.track(route, job, context);
    const redact = this.redactFor(context.principal);
    if (!prefersAsync(reply.request.headers['prefer'])) return respond(route, await job.result, reply, redact);
    job.result.catch((err: unknown) => {
      if (ArchipelagoError.from(err, 'job').code === 'internal') this.logFailure(err, id, context);
    });
    reply.status(202).headers({ location: jobPath(id), 'preference-applied': 'respond-async' });
    return redact(this.jobs.view(id));
  }

  private async stream(route: Route, { value, job }: Stream<unknown>, context: RequestContext, reply: FastifyReply) {
    const { raw: response } = reply.hijack();
    const id = this.track(route, job, context);
    const redact = this.redactFor(context.principal);
    response.writeHead(route.status, { 'content-type': 'application/x-ndjson', [JOB_HEADER]: id });
    response.write(`${JSON.stringify(redact(value))}\n`);
    onAbort(context.signal, () =>
      job.cancel(new ArchipelagoError('unavailable', `the client disconnected before the ${job.kind} was complete`)),
    );
    // The client must learn this at once: the job cleans up only after the client has stopped its I/O.
    onAbort(job.signal, () => {
      if (job.signal.reason.code === 'cancelled' || job.signal.reason.reason === 'hung')
        response.end(`${JSON.stringify({ error: redact(job.signal.reason.toResponse()) })}\n`);
    });
    await job.result.catch((err: unknown) => {
      if (err !== job.signal.reason) this.logFailure(err, id, context);
    });
    response.end();
  }

  private track({ role }: Route, job: Job<unknown>, { principal, requestId }: RequestContext): string {
    const id = this.jobs.add(job, { caller: principal.name, role: job.role ?? role });
    this.log.debug({ job: id, requestId }, 'started a job');
    return id;
  }

  private logFailure(err: unknown, id: string, { requestId }: RequestContext): void {
    this.log.error({ err, job: id, requestId }, 'a job failed');
  }
}

function respond(route: Route, result: unknown, reply: FastifyReply, redact: Redact): unknown {
  reply.status(route.status);
  return streamIfLong(result, reply, redact);
}

/** Returns true if a `Prefer` header, as RFC 7240 defines it, contains `respond-async`. */
function prefersAsync(header: string | string[] = ''): boolean {
  return /(^|,)\s*respond-async\s*($|[,;])/i.test(String(header));
}
