/** A restore returns no NBD grant that a later record lacks, and tells the node which revocations are unrecorded. */
import { afterEach, expect, it, vi } from 'vitest';
import type { SiteRestoreRequest } from '../../../src/api/backups/site.ts';
import type { VolumeDescription } from '../../../src/api/volumes/descriptions.ts';
import { readHeader } from '../../../src/backup/manifest.ts';
import * as objects from '../../../src/backup/objects/restore.ts';
import { restoreSite } from '../../../src/backup/site/restore.ts';
import * as volumes from '../../../src/backup/volumes/restore-set.ts';
import { chooseSettings } from '../../../src/backup/volumes/settings.ts';
import { at, idOf, siteTarget, volume } from './support.ts';

afterEach(() => vi.restoreAllMocks());

const grant = (client: string, readOnly = false) => ({ client, readOnly, snapshots: false });
const BEFORE = volume(1, { access: [grant('kept'), grant('reduced'), grant('revoked')] });
const AFTER = volume(1, { access: [grant('kept'), grant('new'), grant('reduced', true)] });
const REMAINING = [grant('kept'), grant('reduced', true)];
const WARNINGS = [/'reduced', 'revoked' was revoked/, /'kept', 'reduced' returns/].map((text) =>
  expect.stringMatching(text),
);

function contextOf(site: ReturnType<typeof siteTarget>, responses: Record<string, (input: never) => unknown>) {
  const request = async (name: string, input: never) =>
    responses[name]?.(input) ?? { clusterId: 'c', startedAt: at(9), settings: [] };
  return { ...site.context, client: { request } } as never;
}

async function revokedIn(record: string) {
  const site = siteTarget();
  await site.run(1, { volumes: [BEFORE] });
  const id = await site.store(1, 1, { clusterId: 'c', settings: BEFORE });
  if (record === 'a later catalog') await site.run(2, { volumes: [AFTER] });
  if (record === 'a later backup') await site.store(2, 1, { clusterId: 'c', settings: AFTER });
  const copy = { ...AFTER, id: '7', restoredFrom: { clusterId: 'c', id: '1', backup: id } };
  const lists: Record<string, [live: VolumeDescription[], trash: VolumeDescription[]]> = {
    'the original': [[AFTER], []],
    'its restored counterpart': [[copy], []],
    'the trash': [[], [AFTER]],
  };
  const [live, trash] = lists[record] ?? [[], []];
  const describeVolumes = ({ query }: { query: { after?: string; trashedAfter?: string } }) =>
    query.trashedAfter === '0' ? trash : query.after || query.trashedAfter ? [] : live;
  return { site, id, context: contextOf(site, { describeVolumes, restoreTokens: () => [], listSchedules: () => [] }) };
}

it.each(['a later catalog', 'a later backup', 'the trash'])(
  'a site restore keeps a revocation in %s',
  async (record) => {
    const { context } = await revokedIn(record);
    const restored = { oldId: '1', state: 'restored', warnings: [] };
    const restore = vi.spyOn(volumes, 'restoreVolumes').mockResolvedValue([restored] as never);
    const request = { all: true, run: idOf(1), withAccess: true };
    expect((await restoreSite(request, context)).volumes[0]!.warnings).toEqual(WARNINGS);
    await restoreSite({ ...request, withRevokedAccess: true }, context);
    expect(restore.mock.calls.map(([{ items }]) => items[0]!.description.access)).toEqual([REMAINING, BEFORE.access]);
  },
);

it.each(['a later backup', 'the original', 'its restored counterpart', 'the trash'])(
  'the restore of one volume keeps a revocation in %s',
  async (record) => {
    const { site, id, context } = await revokedIn(record);
    const header = (await readHeader(site.context.target, id))!;
    const { settings, warnings } = await chooseSettings(header, 'copy', { withAccess: true }, context);
    expect([settings.access, warnings]).toEqual([REMAINING, WARNINGS]);
  },
);

it.each<[backup: number | undefined, isReserved: boolean, SiteRestoreRequest, boolean]>([
  [6, false, {}, false],
  [undefined, false, {}, true],
  [5, false, {}, true],
  [5, true, {}, false],
  [5, false, { withRevokedAccess: true }, false],
])(
  'with a backup of level %s, reserved: %s and %j, missing grants count as revoked: %s',
  async (level, isReserved, options, keepsRevocations) => {
    const site = siteTarget();
    const accounts = [{ name: 'demo', accountId: idOf(1) }];
    await site.run(1, { accounts, objects: { at: at(1), level, parts: [], accounts } });
    const responses = { restoreAccounts: () => [{ ...accounts[0], isReserved }], listUsers: () => [] };
    const restore = vi.spyOn(objects, 'restoreObjects').mockResolvedValue(null as never);
    await restoreSite({ path: '/demo/box', withAccess: true, ...options }, contextOf(site, responses));
    expect(restore.mock.lastCall![0].accounts.get('demo')).toMatchObject({ keepsRevocations });
  },
);
