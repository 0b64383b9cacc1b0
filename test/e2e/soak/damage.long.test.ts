/** The whole damage sweep, on both stores, plain and encrypted. */
import { expect, it } from 'vitest';
import { SWEEP_KEY } from '../../../chaos/damage/encryption.ts';
import { SweptFiles } from '../../../chaos/damage/file-store.ts';
import { SweptRados } from '../../../chaos/damage/rados-store.ts';
import type { SweptStore } from '../../../chaos/damage/store.ts';
import { summarize, sweep } from '../../../chaos/damage/sweep.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';

const TIMEOUT_MS = 2 * 3_600_000;
/** Fewer cases would mean that the sweep has missed some objects. */
const LEAST_CASES = 800;

async function sweepAll(kind: string, newStore: () => SweptStore): Promise<void> {
  const results = await sweep({
    newStore,
    onResult: ({ name, violation }) => violation !== null && console.error(`${name}: ${violation}`),
  });
  console.info(`damage sweep on ${kind}: ${summarize(results)}`);
  expect(results.flatMap(({ name, violation }) => (violation === null ? [] : [`${name}: ${violation}`]))).toEqual([]);
  expect(results.length).toBeGreaterThan(LEAST_CASES);
}

it(
  'passes every case of the damage sweep on the file store',
  () => sweepAll('file', () => new SweptFiles()),
  TIMEOUT_MS,
);

it(
  'passes every case of the damage sweep on an encrypted file store',
  () => sweepAll('encrypted file', () => new SweptFiles(SWEEP_KEY)),
  TIMEOUT_MS,
);

requireTools(CEPH_TOOLS)('on Ceph', () => {
  it('passes every case of the damage sweep', { timeout: TIMEOUT_MS }, async () => {
    const ceph = await sharedCeph();
    await sweepAll('rados', () => new SweptRados(ceph));
  });

  it('passes every case of the damage sweep with encryption', { timeout: TIMEOUT_MS }, async () => {
    const ceph = await sharedCeph();
    await sweepAll('encrypted rados', () => new SweptRados(ceph, SWEEP_KEY));
  });
});
