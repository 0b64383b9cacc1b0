/** Checks of Ceph's keyring, pools, limits and errors. */

import { isStoreScarce } from '../../api/health/health.ts';
import type { Finding } from '../../api/host/doctor.ts';
import type { ArchipelagoError } from '../../base/index.ts';
import { type CephVersions, CURRENT_LIBRADOS, type PoolReport, readsAes256k } from '../../blocker/index.ts';
import type { radosLocation } from '../../daemon/open-store.ts';
import { formatSize } from '../../terminal/sizes.ts';
import { quoted } from '../../terminal/text.ts';
import { error, note, octal, remedyOf, sentence, unchecked, warning } from './findings.ts';

const ADVISED_MESSAGE_CAP = 4096;

export type RadosLocation = ReturnType<typeof radosLocation>;

/** `owner` is the node's user, which must keep its access. */
/** Returns the command after which only the node's user, and the file's owner, can read a file. */
export function restrictTo(owner: { uid: number; gid: number }, file: string, stat: { uid: number }): string {
  return owner.uid === 0 || owner.uid === stat.uid ? `chmod 0600 ${quoted(file)}` : shareWith(owner.gid, file);
}

export function checkKeyringMode(
  file: string,
  stat: { mode: number; uid: number },
  owner: { uid: number; gid: number },
): Finding[] {
  if ((stat.mode & 0o006) === 0) return [];
  const restrict = restrictTo(owner, file, stat);
  return [
    warning(
      'keyring',
      `Ceph's keyring ${file} has the permissions ${octal(stat.mode)}, which open it to every user.`,
      'The key gives access to the data of all volumes and objects.',
      `Run \`${restrict}\`. If untrusted users had access to this host, replace the key (docs/guides/security.md).`,
    ),
  ];
}

export const shareWith = (gid: number, file: string) => `chgrp ${gid} ${quoted(file)} && chmod 0640 ${quoted(file)}`;

export function describeVersions({ librados, daemons }: CephVersions): Finding {
  const version = librados || 'of an unknown version';
  const finding = `This host has librados ${version}, and Ceph runs ${daemons.join(' and ')}.`;
  if (readsAes256k(librados))
    return note('ceph', finding, 'This librados reads keys of the types aes and aes256k.', 'No action is needed.');
  return note(
    'ceph',
    finding,
    'This librados reads only keys of the type aes. Current releases of Ceph create keys of the type aes256k.',
    `Before you give this node such a key, install ${CURRENT_LIBRADOS}.`,
  );
}

export function checkPool(pool: PoolReport, holdsMaps: boolean, osds: number): Finding[] {
  const subject = `Ceph's pool '${pool.name}'`;
  const set = (setting: string) => `\`ceph osd pool set ${quoted(pool.name)} ${setting}\``;
  const findings = checkFullness(pool, subject);
  if (pool.lacksOverwrites) {
    const reason = 'Small writes and discards fail in such a pool, so a node refuses to start on it.';
    findings.push(
      error(
        'ceph',
        `${subject} is erasure-coded and lacks allow_ec_overwrites.`,
        reason,
        `Run ${set('allow_ec_overwrites true')}.`,
      ),
    );
  } else if (pool.isErasureCoded && holdsMaps) {
    const reason =
      'It works, but each journal append costs a read-modify-write, and the first write to each block waits for one.';
    findings.push(
      note(
        'ceph',
        `${subject} holds the maps and is erasure-coded.`,
        reason,
        'Give a new cluster a replicated pool for its maps.',
      ),
    );
  }
  if (pool.size === 1) {
    // A Ceph cluster with one OSD is a test setup, in which no other size is possible.
    const remedy = `${osds < 3 ? 'Add OSDs, then run' : 'Run'} ${set('size 3')} and ${set('min_size 2')}.`;
    findings.push(
      (osds === 1 ? note : warning)(
        'ceph',
        `${subject} has size 1.`,
        'It has no redundancy: the failure of one OSD loses data.',
        remedy,
      ),
    );
  }
  return findings;
}

function checkFullness({ name, isFull, quotas }: PoolReport, subject: string): Finding[] {
  const reason = 'In a pool that is full or at its quota, writes of new data, snapshots and uploads fail.';
  const scarce = quotas.filter(({ limit, used }) =>
    isStoreScarce({ usedBytes: used, availableBytes: Math.max(0, limit - used) }),
  );
  if (isFull && scarce.length === 0)
    return [
      error('ceph', `${subject} is full.`, reason, 'Free space or add OSDs; `ceph health detail` names the full ones.'),
    ];
  return scarce.map(({ setting, limit, used }) => {
    const format = setting === 'max_bytes' ? formatSize : String;
    const finding =
      `${subject} has ${used < limit ? 'nearly ' : ''}reached its quota ${setting}: ` +
      `${format(used)} of ${format(limit)}.`;
    const remedy =
      'Free space, or raise the quota: ' +
      `\`ceph osd pool set-quota ${quoted(name)} ${setting} ${2 * Math.max(limit, used)}\`.`;
    return (used < limit ? warning : error)('ceph', finding, reason, remedy);
  });
}

/** `cap` is 0 without a limit, and null if it is unknown. */
export function checkMessageCap(cap: number | null): Finding[] {
  if (cap !== null && (cap === 0 || cap >= ADVISED_MESSAGE_CAP)) return [];
  return [
    (cap === null ? note : warning)(
      'ceph',
      `Ceph's osd_client_message_cap is ${cap ?? "not readable for the node's user"}.`,
      'With a low limit, writes that wait for one stalled OSD can stop the reads from all the others.',
      `Run \`ceph config set osd osd_client_message_cap ${ADVISED_MESSAGE_CAP}\`.`,
    ),
  ];
}

/** Returns the findings for a failure that prevents the remaining Ceph checks. */
export function cephFailure(cause: ArchipelagoError, location: RadosLocation, configFile: string): Finding[] {
  const failure = error(
    'ceph',
    sentence(cause.message),
    'The node cannot open its store with this configuration.',
    cephRemedy(cause, location, configFile),
  );
  return [
    failure,
    unchecked(
      'ceph',
      'The rest of the Ceph setup',
      'Its checks need a working connection.',
      'Fix the error, and run this command again.',
    ),
  ];
}

function cephRemedy(
  cause: ArchipelagoError,
  { user, mapsPool, blocksPool, namespace }: RadosLocation,
  configFile: string,
): string {
  if (cause.code === 'forbidden') {
    const osd = [...new Set([mapsPool, blocksPool])]
      .map((pool) => `allow rw pool=${pool} namespace=${namespace}`)
      .join(', ');
    const client = quoted(`client.${user}`);
    return (
      `Compare the keyring's key and the capabilities with \`ceph auth get ${client}\`. This sets the required ` +
      `ones, and replaces all others: \`ceph auth caps ${client} mon 'allow r' osd ${quoted(osd)}\`.`
    );
  }
  return remedyOf(
    cause,
    `Correct \`[store]\` in ${configFile}; \`ceph osd pool ls\` lists the pools. ` +
      'For a new cluster, create them as in docs/getting-started/installing.md.',
  );
}
