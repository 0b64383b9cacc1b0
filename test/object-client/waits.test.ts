/** A gateway without a quorum holds each request before it fails it. */
import { expect, it, vi } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { text } from '../../src/gateway/object-http/exchange.ts';
import { withSession } from '../../src/object-client/session.ts';
import { waitFor } from '../support/wait.ts';
import { startGateway } from './support.ts';

it('reports the wait, and counts slow attempts against the time for retries', async () => {
  const { sessionOf, intercept, requests } = await startGateway();
  const clock = new ManualClock();
  const setTimer = vi.spyOn(clock, 'setTimer');
  const onWait = vi.fn();
  intercept(async () => {
    clock.advance(10_000);
    return text(503, 'No quorum.');
  });
  const failure = withSession({ ...sessionOf(), clock, onWait }, async () => undefined).catch((error) => error);
  await waitFor(() => expect(setTimer).toHaveBeenCalledWith(100, expect.anything()));
  expect(onWait.mock.lastCall).toMatchObject([{ seconds: 10, cause: null }]);
  clock.advance(100);
  expect([(await failure).code, requests.length]).toEqual(['unavailable', 2]);
  clock.advance(60_000);
  expect(onWait.mock.lastCall).toMatchObject([{ seconds: 20, cause: 'unavailable (HTTP 503)' }]);
});
