/** Serves one operation: validation, the handler, and the response for its kind. */
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { MessageSource } from '../../api/events.ts';
import type { AdminHandlers, RequestContext, Stream } from '../../api/handlers.ts';
import { type Job, onAbort } from '../../api/job.ts';
import type { Principal } from '../../api/roles.ts';
import type { Log } from '../../base/index.ts';
import { sendEvents, withLastEventId } from './event-stream.ts';
import { parseInput, type Route } from './routes.ts';

export class Dispatcher {
  private readonly handlers: AdminHandlers;
  private readonly log: Log;
  private readonly jobs = new Set<Job<unknown>>();

  constructor(handlers: AdminHandlers, log: Log) {
    this.handlers = handlers;
    this.log = log;
  }

  async serve(route: Route, principal: Principal, request: FastifyRequest, reply: FastifyReply): Promise<unknown> {
    const input = parseInput(route, route.kind === 'events' ? withLastEventId(request) : request);
    const connection = new AbortController();
    if (reply.raw.destroyed) connection.abort();
    else reply.raw.once('close', () => connection.abort());
    const context = { principal, signal: connection.signal, requestId: request.id };
    // The input has passed the schemas from which the handler's type derives.
    const handler = this.handlers[route.id] as (input: object, context: RequestContext) => unknown;
    const result = await handler(input, context);
    if (route.kind === 'events') return sendEvents(result as MessageSource, reply, context.signal, this.log);
    if (route.kind === 'stream') return this.stream(route, result as Stream<unknown>, context, reply);
    const body = route.kind === 'job' ? await this.track(result as Job<unknown>, context) : result;
    reply.status(route.status);
    return body;
  }

  cancelJobs(): void {
    for (const job of this.jobs) job.cancel();
  }

  /** A job continues when its client disconnects. */
  private async track<Result>(job: Job<Result>, { requestId }: RequestContext): Promise<Result> {
    this.log.debug({ job: job.id, requestId }, 'started a job');
    this.jobs.add(job);
    try {
      return await job.result;
    } finally {
      this.jobs.delete(job);
    }
  }

  private async stream(route: Route, { value, job }: Stream<unknown>, context: RequestContext, reply: FastifyReply) {
    const { raw: response } = reply.hijack();
    onAbort(context.signal, job.cancel);
    response.writeHead(route.status, { 'content-type': 'application/x-ndjson' }).write(`${JSON.stringify(value)}\n`);
    await this.track(job, context).catch((err: unknown) =>
      this.log.error({ err, job: job.id, requestId: context.requestId }, 'a job failed'),
    );
    response.end();
  }
}
