/**
 * A gateway's reports of the generations that it needs. The owner closes a generation that is not reported for a
 * minute.
 */
import { beforeEach, describe, expect, it } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import type { IndexCaller } from '../../../src/objects/calls.ts';
import { GatewayGenerations } from '../../../src/objects/data/gateway-generations.ts';
import { Interceptor, settle, TestClock } from '../support.ts';

const REPORT_MS = 10_000;
const RELEASE_REPORT_MS = 1_000;

let clock: TestClock;
let calls: Interceptor;
let reports: unknown[];
let names: GatewayGenerations;

beforeEach(() => {
  let last = 0;
  [clock, calls, reports] = [new TestClock(), new Interceptor(), []];
  const ask = (name: string, request: unknown) => {
    if (name === 'keepGenerations') reports.push(request);
    return calls.run(name, () => (name === 'openGeneration' ? ++last : null));
  };
  names = new GatewayGenerations(ask as IndexCaller, clock, silentLog);
});

async function reportsWithin(ms: number): Promise<unknown[]> {
  clock.advance(ms);
  await settle();
  return reports.splice(0);
}

describe('a gateway', () => {
  it('reports every ten seconds, also when it needs no generation', async () => {
    expect(await reportsWithin(REPORT_MS - 1)).toEqual([]);
    expect(await reportsWithin(1)).toEqual([{ generations: [], released: [] }]);
    expect([await names.take(), await names.take()]).toEqual([1, 2]);
    for (let round = 0; round < 3; round++)
      expect(await reportsWithin(REPORT_MS)).toEqual([{ generations: [1, 2], released: [] }]);
  });

  it('reports released generations once, a second after the first release', async () => {
    const [first, second] = [await names.take(), await names.take(), await names.take()];
    names.release(first);
    expect(await reportsWithin(RELEASE_REPORT_MS - 1)).toEqual([]);
    // A stream of releases must not postpone the report.
    names.release(second);
    expect(await reportsWithin(1)).toEqual([{ generations: [3], released: [1, 2] }]);
    expect(await reportsWithin(REPORT_MS - 1)).toEqual([]);
    expect(await reportsWithin(1)).toEqual([{ generations: [3], released: [] }]);
  });

  it('has one report in flight at a time', async () => {
    const generation = await names.take();
    const resume = calls.hold('keepGenerations');
    expect(await reportsWithin(REPORT_MS)).toHaveLength(1);
    names.release(generation);
    expect(await reportsWithin(2 * REPORT_MS)).toEqual([]);
    resume();
    await settle();
    expect(await reportsWithin(RELEASE_REPORT_MS)).toEqual([{ generations: [], released: [generation] }]);
  });

  it('keeps reporting after a failed report', async () => {
    const generation = await names.take();
    calls.fail('keepGenerations', 'unavailable');
    await reportsWithin(REPORT_MS);
    expect(await reportsWithin(REPORT_MS)).toEqual([{ generations: [generation], released: [] }]);
  });
});
