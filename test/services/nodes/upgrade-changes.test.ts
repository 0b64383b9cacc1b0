/** Which changed defaults `cluster upgrade` lists. */
import { describe, expect, it } from 'vitest';
import { describeChanges } from '../../../src/api/text/upgrade-changes.ts';
import { concernOfShare } from '../../../src/objects/upgrade/concerns.ts';
import { listChanges, type UpgradeFacts } from '../../../src/services/nodes/upgrade-changes.ts';
import { wrap } from '../../../src/terminal/wrap.ts';
import { newAccountCluster } from '../accounts/account-cluster.ts';

const NONE = { affected: [] };
const BUCKETS = {
  ...{ staleShare: NONE, unmarkedShare: NONE, trashReaders: NONE, trashVersioning: NONE },
  ...{ segments: NONE, addressPolicy: NONE, takenName: NONE },
};
const UNAFFECTED: UpgradeFacts = {
  ...{ manyWriters: [], uncountedNodes: [], nodes: [{ name: 'n1' }], eligibleVoters: ['n1'], buckets: BUCKETS },
  ...{ hasVolumes: false, isEncrypted: false, isRecoveryUnconfirmed: false, hasTrash: true },
  ...{ targets: ['/backups'], platforms: [], paddedVolumes: [], oldDevices: [], splitGroups: [] },
  ...{ damage: NONE, optimizedPools: NONE, targetKeys: NONE, lostNames: NONE },
};
const POLICY = { buckets: { ...BUCKETS, addressPolicy: { affected: ['box'] } } };
const DOWN = { nodes: [{ name: 'n1' }, { name: 'n2', problem: 'no response' }] };

describe('the list', () => {
  it.each<[Partial<UpgradeFacts>, string[]]>([
    [{}, []],
    [{ hasVolumes: true }, ['one-writer 0?', 'revert-trash 1']],
    [{ hasVolumes: true, hasTrash: false }, ['one-writer 0?']],
    [{ uncountedNodes: ['n2'] }, ['one-writer 0?', 'old-devices 0?']],
    [{ nodes: [{ name: 'n1', unprotectedAdminUrl: 'http://n1' }] }, ['admin-ports 1']],
    [DOWN, ['admin-ports 0?']],
    [POLICY, []],
    [{ ...POLICY, ...DOWN }, ['admin-ports 0?', 'address-policies 0?']],
    [{ ...POLICY, nodes: [{ name: 'n1', lacksTrustedProxies: true }] }, ['address-policies 1']],
    [{ excludedMembers: null }, ['account-shares 0?']],
    [{ isRecoveryUnconfirmed: true }, ['recovery-unconfirmed 1']],
    [{ isRecoveryUnconfirmed: true, targets: [] }, ['recovery-unconfirmed 1']],
    [{ eligibleVoters: ['n1', 'n2'] }, ['two-nodes 2']],
    [{ eligibleVoters: ['n1', 'n2', 'n3'] }, []],
    [{ optimizedPools: { affected: [], unchecked: ['no monitor'] } }, ['ec-optimizations 0?']],
  ])('for %j is %j', (facts, expected) => {
    const changes = listChanges({ ...UNAFFECTED, ...facts });
    expect(changes.map(({ code, count, unchecked }) => `${code} ${count}${unchecked[0] ? '?' : ''}`)).toEqual(expected);
  });

  it('has a bounded number of names, and escapes them for a terminal', () => {
    const paddedVolumes = Array.from({ length: 5000 }, (_, place) => `v${place}\u001b`);
    const changes = listChanges({ ...UNAFFECTED, paddedVolumes });
    expect([changes[0]!.affected.length, changes[0]!.count]).toEqual([100, 5000]);
    expect(describeChanges(changes, wrap).replace(/\s+/g, ' ')).toMatch(/v9\\u\{1b\} and 4990 more.*CHANGELOG/);
  });
});

describe('the survey of buckets', () => {
  async function setUp() {
    const cluster = await newAccountCluster(7);
    const lab = await cluster.addUser('lab:admin');
    await cluster.addUser('partner:admin');
    const send = (method: string, path: string, headers = {}, body = '') =>
      cluster.store(lab, { method, path: `lab/${path}`, headers, body });
    await send('PUT', 'box');
    const survey = async () => {
      const { changes } = await cluster.finish(cluster.admin.request('upgradePlan', {}));
      return Object.fromEntries(changes.map((each) => [each.code, each]));
    };
    return { ...cluster, send, survey };
  }

  it('finds the shares that end with their last file, and those without a folder', async () => {
    const { send, survey } = await setUp();
    for (const name of ['file', 'plain/a', 'marked/a', 'inbox/a', 'plain-sibling'])
      await send('PUT', `box/${name}`, {}, 'x');
    for (const name of ['marked/', 'empty/', 'purged/inner/']) await send('PUT', `box/${name}`);
    for (const name of ['file', 'plain', 'marked', 'empty', 'purged', 'gone', 'inbox'])
      await send('POST', `box/${name}?update`, {
        'x-object-sharing': `${name === 'inbox' ? 'write' : 'read'}=partner`,
      });
    expect(await survey()).toMatchObject({
      'stale-shares': { affected: ['object:/lab/box/gone', 'object:/lab/box/purged'], unchecked: [] },
      'folder-shares': { affected: ['object:/lab/box/plain'] },
    });
  });

  it('finds old versions only beside the readers of an ACL', async () => {
    const { send, survey } = await setUp();
    await send('POST', 'box', { 'x-versions-enabled': 'true' });
    await send('PUT', 'public', { 'x-container-read': '.r:*' });
    for (const method of ['PUT', 'DELETE']) await send(method, 'box/a');
    expect(Object.keys(await survey())).not.toContain('trash-readers');
    await send('POST', 'box', { 'x-container-read': 'partner:admin' });
    const changes = await survey();
    expect(changes['trash-readers']?.affected).toEqual(['object:/lab/box']);
    expect(Object.keys(changes)).not.toContain('trash-versioning');
  });

  it('reports the buckets as unchecked if the index does not respond in time', async () => {
    const { calls, survey } = await setUp();
    calls.hold('scanEntries');
    expect((await survey())['stale-shares']).toMatchObject({ count: 0, unchecked: [expect.stringContaining('15 s')] });
  });
});

it.each([
  ['read', 'unmarkedShare'],
  ['write', null],
] as const)('a %s share of version 0.7.0 with a file and without a marker is %s', (access, expected) => {
  const path = { name: 'in', link: '', isFolder: true, grants: [{ access, text: 'partner', audience: 'partner' }] };
  const first = [{ name: 'in/a', bytes: 1, contentType: 'text/plain' }];
  expect(concernOfShare(path, { own: null, first, hasMore: false })).toBe(expected);
});
