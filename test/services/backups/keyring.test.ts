/** The backup keys of a node, before and after it seals its files. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { MasterKey } from '../../../src/crypto/master-key.ts';
import { Keyring } from '../../../src/services/backups/keyring.ts';

it("seals its own older and newer files, and leaves the operator's", async () => {
  const directory = mkdtempSync(join(tmpdir(), 'keyring-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const keyringWith = (key?: MasterKey) => new Keyring(directory, async () => key);
  const [older, newer, sealing] = [new MasterKey(), new MasterKey(), keyringWith(new MasterKey())];
  const plainFiles = () =>
    readdirSync(directory).filter((name) => MasterKey.parse(readFileSync(join(directory, name))));
  const find = (keyring: Keyring) => Promise.all([older, newer].map(async ({ id }) => (await keyring.find(id))?.id));
  writeFileSync(join(directory, 'own.key'), 'ARC2 starts this passphrase');
  await keyringWith().add(older);
  await keyringWith().sealAll();
  await sealing.add(newer);
  expect([plainFiles(), await find(sealing)]).toEqual([[`${older.id}.master`], [older.id, newer.id]]);
  await sealing.sealAll();
  expect([plainFiles(), await find(sealing)]).toEqual([[], [older.id, newer.id]]);
  expect(await sealing.readAll()).toContainEqual(Buffer.from('ARC2 starts this passphrase'));
  for (const key of [undefined, new MasterKey()]) expect(await find(keyringWith(key))).toEqual([undefined, undefined]);
});
