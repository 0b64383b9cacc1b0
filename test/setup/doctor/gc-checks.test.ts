import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import type { AdminRequest } from '../../../src/api/client.ts';
import { checkGcCycles } from '../../../src/setup/doctor/gc-checks.ts';
import type { Remedies } from '../../../src/setup/doctor/remedies.ts';

it.each([
  ['corrupt', ['warning']],
  ['cancelled', []],
])('rates a last cycle with the error code %s as %j', async (code, severities) => {
  const last = { node: 'n1', finishedAt: '2026-01-31T12:00:00.000Z', error: { code, message: 'planted', hint: null } };
  const request = (async () => ({ running: null, last })) as AdminRequest;
  const remedies = { log: String, command: String } as unknown as Remedies;
  const findings = await checkGcCycles(request, new ManualClock(), remedies);
  expect(findings.map(({ severity }) => severity)).toEqual(severities);
});
