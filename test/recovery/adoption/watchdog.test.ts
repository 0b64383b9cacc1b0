import { expect, it } from 'vitest';
import { inProcessJobs } from '../../../chaos/sim/in-process-jobs.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { pause } from '../../../src/base/index.ts';
import type { NodeConfig } from '../../../src/daemon/config.ts';
import { planInChild } from '../../../src/recovery/adoption/child.ts';
import { Registry } from '../../../src/registry/index.ts';

const MINUTE_MS = 60_000;

it.each([
  ['waits while the store responds', async () => 1, 'the listing has ended'],
  ['fails if the store hangs', () => new Promise(() => undefined), 'nothing was adopted'],
  ['fails if the store returns errors', () => Promise.reject(new Error('EIO')), 'nothing was adopted'],
])('an adoption that lists the store for an hour %s', async (_, incarnation, message) => {
  const clock = new ManualClock();
  const listParts = () => pause(clock, 60 * MINUTE_MS).then(() => Promise.reject(new Error('the listing has ended')));
  const node = { store: { incarnation, backups: { listParts } } };
  const runJob = inProcessJobs({ clock, openNode: async () => node as never });
  const options = { registry: new Registry(), clock, request: () => expect.unreachable() };
  const outcome = planInChild(options, {} as NodeConfig, runJob, new AbortController().signal).catch(String);
  for (let minute = 0; minute < 60; minute++) {
    await new Promise(setImmediate);
    clock.advance(MINUTE_MS);
  }
  expect(await outcome).toContain(message);
});
