/** Checks and repairs of shares. A loss must never grant access. */
import { expect, it } from 'vitest';
import { accountKey, audienceKey, containerKey, linkKey, shareKey } from '../../../src/objects/core/keys.ts';
import { audienceEntry, linkEntry, tallyKey } from '../../../src/objects/sharing/records.ts';
import { CONTAINER } from '../owner-cluster.ts';
import { DamagedIndex, entriesOf, tamper } from './damaged-index.ts';

const SECOND = { account: 'demo', container: 'böx' };
const placeOf = (name: string) => ({ ...CONTAINER, name });
const TALLY = { count: 7, modifiedAtMs: 0 };

async function withShares() {
  const index = await DamagedIndex.create(0);
  const { owner } = index.node;
  await owner.handle('changeContainer', { ...SECOND, headers: {}, mayCreate: true });
  await owner.handle('changeAccount', { account: 'demo', headers: { 'x-account-group-team': 'member' } });
  for (const [place, name, text] of [
    [CONTAINER, 'a', 'other'],
    [CONTAINER, 'a/secret', 'third'],
    [SECOND, 'ä', 'other'],
  ] as const) {
    await index.node.put(name, place);
    const change = {
      grants: [{ access: 'read', text }],
      link: `${text}-${name.length}-${name.charCodeAt(0)}`,
    } as const;
    await owner.handle('changeSharing', { ...place, name, conditions: {}, ...change });
  }
  expect(await index.check()).toMatchObject({ ok: true });
  return index;
}

async function sharingKeys(index: DamagedIndex): Promise<string[]> {
  return (await entriesOf(index)).map(({ key }) => String(Buffer.from(key))).filter((key) => /^[pwy]/.test(key));
}

async function expectRepair(index: DamagedIndex, problemCount?: number): Promise<void> {
  expect(await index.check()).toMatchObject({ ok: false, ...(problemCount && { problemCount }) });
  await index.repair();
  expect(await index.check()).toMatchObject({ ok: true, problems: [] });
}

it.each([
  ['a nearer share', shareKey(placeOf('a/secret'))],
  ['the count', tallyKey(CONTAINER)],
  ['the record', containerKey('demo', 'box')],
])('revokes the shares and links of a container that has lost %s, and no others', async (_, key) => {
  const index = await withShares();
  const others = (await sharingKeys(index)).filter((each) => /böx|^wmember|228$/.test(each));
  await tamper(index, [], [key]);
  await expectRepair(index);
  expect(await sharingKeys(index)).toEqual(others);
  const found = await index.node.owner.handle('lookShared', { ...placeOf('a/secret'), reader: null });
  expect(found.sharing?.share).toBeNull();
});

it('rebuilds the links and the share index', async () => {
  const index = await withShares();
  const before = await sharingKeys(index);
  const wrong = [
    audienceEntry('other', SECOND, TALLY),
    audienceEntry('x', SECOND, TALLY),
    linkEntry('x', placeOf('a')),
  ];
  const lost = [
    linkKey('other-1-228'),
    audienceKey('third', CONTAINER),
    audienceKey('member', { ...SECOND, container: '' }),
  ];
  await tamper(index, wrong, lost);
  await expectRepair(index, 6);
  expect(await sharingKeys(index)).toEqual(before);
});

it('forgets the members of groups that are lost', async () => {
  const index = await withShares();
  await tamper(index, [], [accountKey('demo')]);
  await expectRepair(index, 2);
  expect((await sharingKeys(index)).join()).not.toContain('member');
});

const FOLDER_LINK = 'dir.folder.4102444800000';
const FILE_LINK = 'file.4102444800000';
const unreadable = (key: Uint8Array) => ({ key, value: Buffer.from([1, 0xff]), blocks: [] });
const WIDER_LINKS = [
  ...['dir', 'dir.folder', 'dir.folder.9102444800000'].map((link) => linkEntry(link, placeOf('a'))),
  ...['file', 'file.folder.4102444800000'].map((link) => linkEntry(link, placeOf('file'))),
];

it.each([
  ['lost entries', [], [linkKey(FOLDER_LINK), linkKey(FILE_LINK)], true],
  ['unreadable entries', [unreadable(linkKey(FOLDER_LINK)), unreadable(linkKey(FILE_LINK))], [], true],
  ['entries with wider terms', WIDER_LINKS, [linkKey(FILE_LINK)], true],
  ['an entry with another path', [linkEntry(FOLDER_LINK, placeOf('a/secret'))], [], true],
  ['the loss of a share that hid a file', [], [shareKey(placeOf('a/secret'))], false],
  ['an unreadable share that hid a file', [unreadable(shareKey(placeOf('a/secret')))], [], false],
  ['the loss of a linked path', [], [shareKey(placeOf('a'))], false],
])('keeps the kind and expiry of links, or ends them, after %s', async (_, put, remove, survives) => {
  const index = await DamagedIndex.create(0);
  await index.node.put('file');
  const changes = {
    a: { link: FOLDER_LINK },
    file: { link: FILE_LINK },
    'a/secret': { grants: [{ access: 'read', text: '.none' }] },
  } as const;
  for (const [name, change] of Object.entries(changes))
    await index.node.owner.handle('changeSharing', { ...placeOf(name), conditions: {}, ...change });
  const read = async () =>
    (await entriesOf(index))
      .map(({ key, value }) => String(Buffer.concat([key, value])))
      .filter((entry) => /^[py]/.test(entry));
  const before = await read();
  expect(before.filter((entry) => entry.startsWith('y'))).toHaveLength(2);
  await tamper(index, put, remove);
  await expectRepair(index);
  expect(await read()).toEqual(survives ? before : []);
});
