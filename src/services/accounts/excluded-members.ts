/** Finds the members who lose access when a share with an account begins to reach only its admins. */
import { forEachBounded } from '../../base/index.ts';
import { accessOf, audiencesOf, type IndexCaller, LISTED_AT_ONCE } from '../../objects/control-process.ts';
import type { Registry } from '../../registry/index.ts';
import { EVERYTHING } from './url-keys.ts';

const PARALLEL_ACCOUNTS = 8;

export interface ExcludedMember {
  readonly account: string;
  readonly user: string;
  /** The accounts in which the member can read or write less. */
  readonly sharedBy: string[];
}

/** Sorted by name. It uses only calls of level 7. */
export async function findExcludedMembers(registry: Pick<Registry, 'table' | 'users'>, files: IndexCaller) {
  // A request would create the index.
  if (registry.table() === null) return [];
  const members = registry
    .users()
    .flatMap(({ account, name: user, role }): ExcludedMember[] =>
      role === 'member' ? [{ account, user, sharedBy: [] }] : [],
    );
  const accounts = [...Map.groupBy(members, ({ account }) => account)];
  await forEachBounded(accounts, PARALLEL_ACCOUNTS, ([account, own]) => addSharers(files, account, own));
  const nameOf = ({ account, user }: ExcludedMember) => `${account} ${user}`;
  return members.filter(({ sharedBy }) => sharedBy.length > 0).sort((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1));
}

async function addSharers(files: IndexCaller, account: string, members: readonly ExcludedMember[]): Promise<void> {
  // No user has this name, so the index lists what the account as a whole receives.
  const reader = { account, user: '' };
  for (let marker: string | null = ''; marker !== null; ) {
    const page: Awaited<ReturnType<typeof listSharers>> = await listSharers(files, reader, marker);
    for (const { name: sharer } of page.sharers) {
      const headers = (await files('look', { account: sharer, container: null, name: null })).account?.headers ?? {};
      let unaffected = members.map((member) => ({
        member,
        before: audiencesOf(member, headers),
        after: audiencesOf({ ...member, needsOwnShare: true }, headers),
      }));
      for await (const { grants } of sharesOf(files, sharer, reader)) {
        const { kept = [], reduced = [] } = Object.groupBy(unaffected, ({ before, after }) =>
          accessOf(grants, before) === accessOf(grants, after) ? 'kept' : 'reduced',
        );
        for (const { member } of reduced) member.sharedBy.push(sharer);
        unaffected = kept;
        if (unaffected.length === 0) break;
      }
    }
    marker = page.next;
  }
}

type Reader = Parameters<typeof audiencesOf>[0];

const listSharers = (files: IndexCaller, reader: Reader, marker: string) => files('sharers', { reader, marker });

async function* sharesOf(files: IndexCaller, account: string, reader: Reader) {
  const filter = { account, reader, linksOnly: false };
  for await (const { name: container } of rowsOf((query) => files('sharedContainers', { ...filter, query })))
    yield* rowsOf((query) => files('sharedPaths', { ...filter, container, query }));
}

async function* rowsOf<Row extends { readonly name: string }>(
  list: (query: typeof EVERYTHING & { limit: number }) => Promise<readonly (Row | { readonly subdir: string })[]>,
): AsyncGenerator<Row> {
  for (let marker = ''; ; ) {
    const page = await list({ ...EVERYTHING, marker, limit: LISTED_AT_ONCE });
    const rows = page.filter((row): row is Row => 'name' in row);
    if (rows.length === 0) return;
    yield* rows;
    marker = rows.at(-1)!.name;
  }
}
