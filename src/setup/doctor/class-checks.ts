/** Checks the pool of each storage class. It runs in the store's probe, as the node's user. */
import type { Finding } from '../../api/host/doctor.ts';
import { ArchipelagoError, type Clock, withTimeout } from '../../base/index.ts';
import type { RadosInspector } from '../../blocker/index.ts';
import { checkPool } from './ceph-checks.ts';
import { error, remedyOf, sentence } from './findings.ts';

/** Shorter than a step of the probe, so that a stalled class does not end the other checks. */
const CLASS_TIMEOUT_MS = 8000;
const CONSEQUENCE = 'This node cannot use the data in that class. Volumes that are wholly in others are not affected.';

export async function checkClasses(ceph: RadosInspector, osds: number, clock: Clock): Promise<Finding[]> {
  const classes = await ceph.classes();
  if (classes.length === 0) return [];
  // The blocks pool has been checked with the maps pool.
  const reports = await ceph.pools(classes.slice(1).map(({ pool }) => pool));
  const failures = classes.map(({ name, pool }) =>
    withTimeout(ceph.checkClass(name, pool), CLASS_TIMEOUT_MS, clock).then(
      () => [],
      (cause: unknown) => describeFailure(ArchipelagoError.from(cause, 'checking a class'), name, pool),
    ),
  );
  return [...reports.flatMap((report) => checkPool(report, false, osds)), ...(await Promise.all(failures)).flat()];
}

function describeFailure(cause: ArchipelagoError, name: string, pool: string): Finding[] {
  // `checkPool` reports a full pool.
  if (cause.code === 'no-space') return [];
  const problem =
    cause.code === 'timeout'
      ? `Ceph's pool '${pool}' of the class '${name}' has not responded within ${CLASS_TIMEOUT_MS / 1000} s.`
      : sentence(cause.reason === 'pool-lost' ? cause.message : `in the class '${name}', ${cause.message}`);
  return [error('ceph', problem, CONSEQUENCE, remedyOf(cause, 'Check the pool with `ceph health detail`.'))];
}
