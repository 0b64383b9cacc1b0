/**
 * The changed defaults of version 0.8.0 that a cluster can detect, each with its step from the changelog.
 *
 * Invariant: a change is omitted only if its check was complete and has found nothing.
 */
import type { Output } from '../../api/admin.ts';
import type { UpgradeChange } from '../../api/text/upgrade-changes.ts';
import { plural, shortList } from '../../base/index.ts';
import type { BucketConcern } from '../../objects/control-process.ts';
import { formatSize } from '../../terminal/sizes.ts';

export const MAX_LISTED = 100;

/** The result of a check. `count` is needed only if `affected` is incomplete. */
export interface CheckResult {
  readonly affected: readonly string[];
  readonly count?: number;
  /** What the check has missed, and why. */
  readonly unchecked?: readonly string[];
}

export interface NodeFacts {
  readonly name: string;
  /** Why the node has reported nothing. */
  readonly problem?: string;
  readonly unprotectedAdminUrl?: string | undefined;
  readonly lacksTrustedProxies?: true | undefined;
}

export interface UpgradeFacts extends Omit<Output<'upgradePlan'>, 'changes'> {
  readonly nodes: readonly NodeFacts[];
  readonly hasVolumes: boolean;
  readonly isEncrypted: boolean;
  readonly isRecoveryUnconfirmed: boolean;
  readonly hasTrash: boolean;
  readonly eligibleVoters: readonly string[];
  /** The locations of the targets of schedules and the standby. */
  readonly targets: readonly string[];
  readonly platforms: readonly string[];
  readonly paddedVolumes: readonly string[];
  readonly oldDevices: readonly string[];
  readonly splitGroups: readonly string[];
  readonly damage: CheckResult;
  readonly optimizedPools: CheckResult;
  readonly targetKeys: CheckResult;
  readonly lostNames: CheckResult;
  readonly buckets: Readonly<Record<BucketConcern, CheckResult>>;
}

interface Check {
  readonly change: string;
  readonly step: string;
  readonly find: (facts: UpgradeFacts) => CheckResult;
}

const NOTHING: CheckResult = { affected: [] };

/** Possible losses come first, then what the raise changes, then what the new version has changed already. */
const CHECKS: Readonly<Record<string, Check>> = {
  'ec-optimizations': {
    change:
      'In a pool with allow_ec_optimizations, writes of 0.7.0 that were not aligned to 4 KiB may have become zeros. ' +
      'No scrub finds them.',
    step: 'Upgrade all nodes, and verify what "Optimized erasure coding" in docs/reference/stores.md lists.',
    find: (facts) => facts.optimizedPools,
  },
  'damaged-data': {
    change: 'Reads of a block on the damage record now fail, and a standby applies no backup of damaged data.',
    step:
      'Replace what `archipelago scrub status` lists. To rescue the intact part, add --i-accept-loss to ' +
      '`volume export`, `backup restore` or `backup serve`.',
    find: (facts) => facts.damage,
  },
  'stale-shares': {
    change: 'These shares have no file or folder. Each would open the next folder of its name.',
    step: "Unless it awaits uploads, the account's admin must run `archipelago share PATH --revoke`.",
    find: (facts) => facts.buckets.staleShare,
  },
  'one-writer': {
    change: 'From level 8, a volume has one writer, and a second one gets write errors.',
    step:
      '--finish allows many writers for the volumes with several attached clients that have written. ' +
      'Name every other shared disk with `--finish --many-writers NAME...`.',
    find: (facts) => ({
      affected: facts.manyWriters.map(({ name }) => name),
      unchecked: [
        ...uncountedClients(facts),
        ...(facts.hasVolumes ? ['shared disks whose second guest is stopped, or has not written yet'] : []),
      ],
    }),
  },
  'admin-ports': {
    change: 'From level 8, an admin port beyond loopback serves only readers unless it has TLS.',
    step: 'Before --finish, set http.cert and http.key, or `http.insecure = true`, and restart the node.',
    find: ({ nodes }) => ({
      affected: nodes.flatMap(({ name, unprotectedAdminUrl: url }) => (url ? `${url} of node ${name}` : [])),
      unchecked: uncheckedNodes(nodes),
    }),
  },
  'plain-targets': {
    change: 'The store is encrypted, so --finish is refused while these schedules have plain targets.',
    step: 'Run `archipelago schedule update NAME --to NEW --key-file FILE`, or add --allow-plain to --finish.',
    find: ({ plainSchedules = [] }) => ({ affected: plainSchedules }),
  },
  'sealed-target-keys': {
    change: 'From level 8, backup-keys/ID.master is sealed, and is no key file without its running node.',
    step:
      'Before --finish, check that you have the key of each target, with ' +
      '`archipelago backup ls --from TARGET --key-file FILE`.',
    find: (facts) => facts.targetKeys,
  },
  'encrypted-store': {
    change:
      '`backup create` and `schedule create` now refuse a plain target. From level 8, `cluster backup` files are ' +
      'sealed instead of gzip files, and a node starts only when it can read the store.',
    step:
      'Upgrade the CLI on all machines, and add --allow-plain where you want a plain target. ' +
      "If the hosts' disks were exposed, rotate the secrets after --finish.",
    find: ({ isEncrypted }) => ({ affected: isEncrypted ? ['the store is encrypted'] : [] }),
  },
  'write-log': {
    change: 'From level 8, a write log in the maps pool receives writes of up to 32 KiB before their blocks do.',
    step:
      "Before --finish, check the pool's devices and quota, or set `volume.writeLogBytes = 0` on each node and " +
      'restart it.',
    find: ({ writeLog }) => ({ affected: writeLog === undefined ? [] : [describeWriteLog(writeLog)] }),
  },
  'account-shares': {
    change: 'From level 8, a share with an account reaches only its admins. These members lose access.',
    step: 'Before --finish, the sharing account must add ACCOUNT:USER to the share or its group.',
    find: ({ excludedMembers: members = [] }) => ({
      affected: (members ?? []).map(
        ({ account, user, sharedBy }) => `${account}:${user} (shares of ${shortList(sharedBy)})`,
      ),
      unchecked: members === null ? ['the object index has not listed the shares in time'] : [],
    }),
  },
  'folder-shares': {
    change: 'From level 8, the share of a folder without a marker ends with its last file.',
    step: 'Upload new files before deleting the old ones, or create the marker: an empty object named FOLDER/.',
    find: (facts) => facts.buckets.unmarkedShare,
  },
  'trash-readers': {
    change:
      "From level 8, a restore skips the objects that were deleted earlier if their bucket's ACL or policy has " +
      'readers. These buckets have such readers and old versions.',
    step: 'Restore those objects before --finish, or later with `archipelago objects restore --expose`.',
    find: (facts) => facts.buckets.trashReaders,
  },
  'old-devices': {
    change: 'A device that 0.7.0 has mapped keeps its time limit in an outage, and no snapshot syncs its mount first.',
    step:
      'Unmap and map each mounted volume, or restart its pod. For another device, `archipelago doctor` on its host ' +
      'names the step, which may leave it in this list.',
    find: (facts) => ({ affected: facts.oldDevices, unchecked: uncountedClients(facts) }),
  },
  'recovery-unconfirmed': {
    change: 'This cluster was recovered. A target that has had no backup since then now refuses new ones.',
    step: 'If this cluster replaces the original and is no rehearsal, run `archipelago backup confirm`.',
    find: ({ isRecoveryUnconfirmed, targets }) =>
      isRecoveryUnconfirmed ? { affected: targets.length > 0 ? targets : ['the targets of manual backups'] } : NOTHING,
  },
  'schedule-names': {
    change: 'These volumes lack the labels of a schedule that has covered their name before. Its runs now fail.',
    step: 'Give the volume those labels, or run `archipelago schedule release SCHEDULE VOLUME`.',
    find: (facts) => facts.lostNames,
  },
  'schedule-groups': {
    change: 'A schedule with --group-by now fails for a disk without an account whose value several accounts use.',
    step: 'Run `archipelago volume label NAME archipelago/account=ACCOUNT`.',
    find: (facts) => ({ affected: facts.splitGroups }),
  },
  'address-policies': {
    change:
      'Behind a proxy that is not in objects.trustedProxies, the address of a client is now unknown, and meets ' +
      'every Deny and no Allow of these bucket policies.',
    step: 'If a gateway is behind a proxy, set objects.trustedProxies, and let the proxy send X-Forwarded-For.',
    find({ nodes, buckets: { addressPolicy: policies } }) {
      if (nodes.some(({ lacksTrustedProxies }) => lacksTrustedProxies)) return policies;
      const unchecked = isRelevant(policies) ? uncheckedNodes(nodes) : [];
      return { affected: [], unchecked };
    },
  },
  'bucket-names': {
    change:
      'Another account has claimed the S3 name of these buckets. The recipients of their shares now get 409, and so ' +
      'does a new public ACL or a policy for other accounts.',
    step: 'Use a bucket with another name, or let S3 clients send x-amz-expected-bucket-owner.',
    find: (facts) => facts.buckets.takenName,
  },
  'trash-versioning': {
    change: 'A trash no longer shows as versioning over S3, and the swift client cannot delete its versions.',
    step: 'For a tool that needs the status, run `archipelago objects versioning BUCKET on`.',
    find: (facts) => facts.buckets.trashVersioning,
  },
  'segment-versions': {
    change:
      'BUCKET_segments now follows the versioning and the trash of BUCKET. Its old versions count towards quotas.',
    step: "Check the account's quota, or shorten the trash of BUCKET.",
    find: (facts) => facts.buckets.segments,
  },
  'revert-trash': {
    change: '`volume revert` and `volume resize --shrink` now free space only when their entry in the trash expires.',
    step: 'Add --permanent to free it at once, and on a full store.',
    find: ({ hasTrash, hasVolumes }) => ({ affected: hasTrash && hasVolumes ? ['the trash of volumes is on'] : [] }),
  },
  'padded-names': {
    change:
      'These volumes have a name or label value that begins or ends with a space. Schedules and filters now ignore ' +
      'such spaces, and a restore is refused beside a name that differs only by them.',
    step: 'Rename or label them again without the spaces.',
    find: (facts) => ({ affected: facts.paddedVolumes }),
  },
  'two-nodes': {
    change: 'With two nodes that may vote, `health` and `doctor` now exit with 1 because of the warning single-voter.',
    step: 'Add a third node, or set `voter = false` on the learner.',
    find: ({ eligibleVoters }) => ({ affected: eligibleVoters.length === 2 ? eligibleVoters : [] }),
  },
  platforms: {
    change: 'These platforms have changed defaults. With OpenStack or Proxmox VE, 0.7.0 may also have lost data.',
    step: 'Follow the steps for each under "Upgrading" in CHANGELOG.md.',
    find: (facts) => ({ affected: facts.platforms }),
  },
};

export function listChanges(facts: UpgradeFacts): UpgradeChange[] {
  return Object.entries(CHECKS).flatMap(([code, { change, step, find }]) => {
    const result = find(facts);
    if (!isRelevant(result)) return [];
    const { affected, count = affected.length, unchecked = [] } = result;
    return { code, change, affected: affected.slice(0, MAX_LISTED), count, unchecked: [...unchecked], step };
  });
}

function isRelevant({ affected, unchecked = [] }: CheckResult): boolean {
  return affected.length + unchecked.length > 0;
}

function uncheckedNodes(nodes: readonly NodeFacts[]): string[] {
  const silent = nodes.flatMap(({ name, problem }) => (problem === undefined ? [] : `${name} (${problem})`));
  return silent.length === 0 ? [] : [`${plural(silent.length, 'node')}: ${shortList(silent)}`];
}

function uncountedClients({ uncountedNodes: nodes }: UpgradeFacts): string[] {
  return nodes.length === 0 ? [] : [`the clients of nodes that are unresponsive or run 0.7.0: ${shortList(nodes)}`];
}

function describeWriteLog({ pool, maxBytesPerNode }: NonNullable<UpgradeFacts['writeLog']>): string {
  const space =
    maxBytesPerNode === 0
      ? 'for the nodes that have not disabled it like this one'
      : `up to ${formatSize(maxBytesPerNode)} per node before replication`;
  return `pool '${pool}', ${space}, and at most half of its free space`;
}
