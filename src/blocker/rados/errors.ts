/** Translates librados error numbers for the layers above. */
import {
  ArchipelagoError,
  type Epoch,
  ERRNO,
  type ErrorCode,
  systemErrorName,
  type VolumeId,
} from '../../base/index.ts';
import { volumeText } from '../errors.ts';

export const MISSING = -ERRNO.ENOENT;
export const EXISTS = -ERRNO.EEXIST;
/** The attribute does not exist. */
export const NO_DATA = -ERRNO.ENODATA;
/** The client is on the cluster's blocklist. */
export const BLOCKLISTED = -ERRNO.ESHUTDOWN;
/** The client has been closed. */
export const CLOSED = -ERRNO.ENOTCONN;
/** An epoch guard failed. */
export const STALE = -ERRNO.ECANCELED;

const REFUSAL = {
  code: 'forbidden',
  what: "is not allowed: Ceph has refused this node's key for lack of a capability",
  hint:
    'give the Ceph user the capabilities that docs/guides/stores.md lists, and restart the node: ' +
    'its open sessions keep the old ones',
} as const;

const CODES = new Map<number, { code: ErrorCode; what: string; hint?: string; reason?: 'pool-lost' }>([
  [ERRNO.ENOENT, { code: 'not-found', what: 'does not exist' }],
  [ERRNO.EEXIST, { code: 'exists', what: 'already exists' }],
  [ERRNO.ECANCELED, { code: 'stale-epoch', what: 'belongs to an owner with a higher epoch' }],
  [-CLOSED, { code: 'unavailable', what: 'failed, because the connection to Ceph is closed' }],
  [
    ERRNO.ENXIO,
    {
      code: 'io-error',
      what: 'is in a pool that no longer exists',
      reason: 'pool-lost',
      hint: 'no copy of the data is left in Ceph; see docs/guides/disaster-recovery.md',
    },
  ],
  [
    -BLOCKLISTED,
    { code: 'io-error', what: 'failed, because this client is on the blocklist', hint: 'see `ceph osd blocklist ls`' },
  ],
  [
    ERRNO.ENOSPC,
    { code: 'no-space', what: 'failed for lack of free space', hint: 'add OSDs or free space in the Ceph cluster' },
  ],
  [
    ERRNO.EDQUOT,
    {
      code: 'no-space',
      what: 'reached the quota of its pool',
      hint: 'raise the quota of the pool, or free space in it',
    },
  ],
  [
    ERRNO.ETIMEDOUT,
    { code: 'unavailable', what: 'timed out', hint: 'check that the monitors and OSDs are running: ceph -s' },
  ],
  [ERRNO.EACCES, REFUSAL],
  [ERRNO.EPERM, REFUSAL],
]);

/** `result` is negative; `what` names the object or the operation. */
export function radosError(result: number, what: string): ArchipelagoError {
  const known = CODES.get(-result);
  if (known === undefined) {
    const name = systemErrorName(result) ?? String(result);
    return new ArchipelagoError('io-error', `${what}: Ceph returned ${name}`, {
      hint: 'see `ceph -s` and the logs of the OSDs',
    });
  }
  const { code, what: problem, ...details } = known;
  return new ArchipelagoError(code, `${what} ${problem}`, details);
}

/** `step` is the failed step as the binding reports it. */
export function connectError(result: number, step: string, user: string, confFile: string): ArchipelagoError {
  const isRefused = CODES.get(-result) === REFUSAL;
  if (step === 'configuration' && isRefused)
    return new ArchipelagoError('forbidden', `reading Ceph's configuration file ${confFile} is not allowed`, {
      hint: "give the node's user access to the file and its parents",
    });
  if (step === 'configuration') return radosError(result, `Ceph's configuration file ${confFile}`);
  if (step !== 'connection') return radosError(result, `Ceph's ${step}, accessed as client.${user} with ${confFile},`);
  const connecting = `connecting to Ceph as client.${user} with ${confFile}`;
  if (isRefused)
    return new ArchipelagoError('forbidden', `${connecting} is not allowed: Ceph has refused this node's key`, {
      hint: `compare the keyring with \`ceph auth get client.${user}\`; docs/guides/stores.md lists the capabilities`,
    });
  if (result !== MISSING) return radosError(result, connecting);
  return new ArchipelagoError(
    'not-found',
    `there is no keyring for client.${user} at the path set in ${confFile} or at Ceph's default paths`,
    {
      hint: 'copy the keyring to this host; docs/getting-started/installing.md explains how to create one',
    },
  );
}

export function staleEpoch(volume: VolumeId, epoch: Epoch): ArchipelagoError {
  return new ArchipelagoError(
    'stale-epoch',
    `${volumeText(volume)} was taken over under a higher epoch than ours, ${epoch}`,
  );
}
