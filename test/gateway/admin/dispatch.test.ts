/** The context of a handler, and the life cycle of jobs. */
import { request } from 'node:http';
import { expect, it, onTestFinished } from 'vitest';
import type { AdminHandlers, RequestContext } from '../../../src/api/handlers.ts';
import { startJob } from '../../../src/api/jobs/job.ts';
import { silentLog } from '../../../src/base/index.ts';
import { waitFor } from '../../support/wait.ts';
import { ask, serve } from './serve.ts';

it('passes the principal of each listener, and a request id that the log of a failure repeats', async () => {
  const logged: object[] = [];
  const log = { ...silentLog, error: (fields: object) => void logged.push(fields) };
  const served = await serve({ tcp: { host: '127.0.0.1', port: 0, token: 'secret' }, log });
  onTestFinished(served.stop);
  await ask(served.socketPath, 'GET', '/v1/node');
  served.admin.failure = new TypeError('a bug');
  await ask(served.server.url!, 'GET', '/v1/node', undefined, { authorization: 'Bearer secret' });
  const [local, remote] = served.admin.contexts;
  expect([local?.principal, remote?.principal]).toMatchObject([
    { name: 'admin socket', via: 'socket', role: 'admin' },
    { name: 'token file', via: 'token', role: 'admin' },
  ]);
  expect(remote?.requestId).not.toBe(local?.requestId);
  expect(logged).toMatchObject([{ requestId: remote?.requestId, url: '/v1/node' }]);
});

it('continues a job when its client disconnects, and cancels it when the server closes', async () => {
  const signals: { connection?: AbortSignal; job?: AbortSignal } = {};
  const drainNode = (_input: unknown, { signal }: RequestContext) =>
    startJob('drain', null, ({ signal: job }) => {
      Object.assign(signals, { connection: signal, job });
      return new Promise<never>(() => undefined);
    });
  const served = await serve({ handlers: { drainNode } as Partial<AdminHandlers> as AdminHandlers });
  onTestFinished(served.stop);
  const sent = request({ socketPath: served.socketPath, method: 'POST', path: '/v1/node/drain', agent: false });
  sent.on('error', () => undefined).end();
  await waitFor(() => expect(signals.job).toBeDefined());
  sent.destroy();
  await waitFor(() => expect(signals.connection?.aborted).toBe(true));
  expect(signals.job?.aborted).toBe(false);
  await served.server.close();
  expect(signals.job?.aborted).toBe(true);
});
