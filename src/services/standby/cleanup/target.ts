/** What the clean-up asks of the target. An unreadable target has nothing. */
import type { HeldName } from '../../../backup/objects/missing-objects.ts';
import type { Holdings } from '../../../backup/site/holdings.ts';
import type { Registry } from '../../../registry/index.ts';
import type { BackupProcesses } from '../../backups/processes.ts';

export interface TargetChecks {
  /** Returns the ids of the backups, and the handles of their volumes and snapshots. */
  listBackups(): Promise<ReadonlySet<string>>;
  hasUser(accountId: string, name: string): Promise<boolean>;
  /** Returns the schedules in the site backups of the followed cluster. */
  listSchedules(): Promise<Holdings['schedules']>;
  /** Returns the names that those backups lack. */
  findMissing<Name extends HeldName>(names: readonly Name[], readsData: boolean): Promise<Set<Name>>;
}

/** Lists the target only if an answer is needed, and only once. */
export function targetChecks(
  registry: Registry,
  processes: Pick<BackupProcesses, 'run'>,
  clusterId: string | null,
  signal: AbortSignal,
): TargetChecks {
  const target = registry.standby?.target ?? [...registry.schedules.values()].find((each) => each.target)?.target;
  // Whatever depends on an unreadable target is spared, and its reason names the target.
  const orNull = () => {
    signal.throwIfAborted();
    return null;
  };
  async function list() {
    const found = target && (await processes.run('listHoldings', { target, clusterId }, { signal }).catch(orNull));
    return { backups: new Set(found?.backups), users: new Set(found?.users), schedules: found?.schedules ?? [] };
  }
  let listing: ReturnType<typeof list> | undefined;
  const holdings = () => {
    listing ??= list();
    return listing;
  };
  return {
    listBackups: async () => (await holdings()).backups,
    hasUser: async (accountId, name) => (await holdings()).users.has(`${accountId}:${name}`),
    listSchedules: async () => (await holdings()).schedules,
    async findMissing(names, readsData) {
      if (!target || clusterId === null || names.length === 0) return new Set(names);
      const held = names.map(({ account, container, name, fingerprints }) => ({
        account,
        container,
        name,
        fingerprints,
      }));
      const search = { target, clusterId, names: held, readsData };
      const positions = await processes.run('findMissingObjects', search, { signal }).catch(orNull);
      return new Set(positions?.map((position) => names[position]!) ?? names);
    },
  };
}
