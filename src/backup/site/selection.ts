/** Applies the scope of a restore to the contents of a site. */
import { ArchipelagoError, matchesSelector } from '../../base/index.ts';
import { selectWithRelatives } from '../volumes/items.ts';
import { accountOf, type SiteContents, type SiteVolume } from './contents.ts';
import type { Scope } from './scope.ts';

export interface Selection {
  readonly accounts: readonly string[];
  readonly volumes: readonly SiteVolume[];
  readonly hasObjects: boolean;
  readonly hasUsers: boolean;
}

const missing = (what: string) =>
  new ArchipelagoError('not-found', `the backup has no ${what}`, {
    hint: '`archipelago backup runs` lists the runs; choose an earlier one with --at or --run',
  });

/** Throws `not-found` if a scope below the whole site matches nothing. */
export function select(scope: Scope, { accounts, volumes, objects }: SiteContents): Selection {
  if (scope.kind === 'site') return { accounts: [...accounts.keys()], volumes, hasObjects: true, hasUsers: true };
  if (scope.kind === 'labels') return selectByLabels(Object.entries(scope.labels), volumes);
  const { account } = scope;
  if (!accounts.has(account)) throw missing(`account '${account}'`);
  if (scope.kind === 'account') {
    const own = volumes.filter(({ description }) => accountOf(description) === account);
    return { accounts: [account], volumes: own, hasObjects: true, hasUsers: true };
  }
  if (!objects?.accounts.has(account)) throw missing(`objects of account '${account}'`);
  return { accounts: [account], volumes: [], hasObjects: true, hasUsers: scope.bucket === undefined };
}

function selectByLabels(wanted: readonly [string, string][], all: readonly SiteVolume[]): Selection {
  const items = all.map(({ description, header }) => ({ description, backup: header?.id ?? '', isSelected: false }));
  const selector = Object.fromEntries(wanted);
  const matches = selectWithRelatives(items, ({ labels }) => matchesSelector(labels, selector));
  const ids = new Set(matches.flatMap(({ description, isSelected }) => (isSelected ? description.id : [])));
  if (ids.size === 0) throw missing(`volume with ${wanted.map((label) => label.join('=')).join(' and ')}`);
  const volumes = all.filter(({ description }) => ids.has(description.id));
  const accounts = [...new Set(volumes.flatMap(({ description }) => accountOf(description) ?? []))];
  return { accounts, volumes, hasObjects: false, hasUsers: false };
}
