/** The sealed forms of a `cluster backup` file, and of a base that a full store has refused. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { MasterKey } from '../../../src/crypto/master-key.ts';
import { localBasesOf, sealLocalBases } from '../../../src/recovery/registry-backup/local-bases.ts';
import { parseSealedBackup, sealBackup, unsealBackup } from '../../../src/recovery/registry-backup/sealed-backup.ts';

const KEY = new MasterKey();
const SECRET = Buffer.from('the secret of the registry');

it('opens a sealed backup only if it is intact and of its cluster', () => {
  const file = sealBackup(SECRET, 'cluster', KEY, [Buffer.from('slot')]);
  const open = (bytes: Buffer) => unsealBackup(parseSealedBackup(bytes, 'it')!, KEY, 'it');
  const edited = (old: string, changed: string) => Buffer.from(file.toString('latin1').replace(old, changed), 'latin1');
  expect([file.includes(SECRET), open(file), parseSealedBackup(SECRET, 'it')]).toEqual([false, SECRET, null]);
  for (const damaged of [
    file.subarray(0, -1),
    file.subarray(0, 60),
    edited('"cluster"', '"other"'),
    edited('keyId', 'k'),
  ])
    expect(() => open(damaged)).toThrow('it is damaged');
  expect(() => open(edited('"version":1', '"version":2'))).toThrow('has version 2');
});

it('seals the local bases of an earlier level, and reads both forms', async () => {
  const home = { dataDirectory: mkdtempSync(join(tmpdir(), 'bases-')) };
  onTestFinished(() => rmSync(home.dataDirectory, { recursive: true }));
  const directory = join(home.dataDirectory, 'recovery-bases');
  const countPlain = () =>
    readdirSync(directory).filter((name) => readFileSync(join(directory, name)).includes(SECRET)).length;
  const names = [1, 2].map((set) => ({ set, part: 0 }));
  const read = () => Promise.all(names.map((name) => localBasesOf(home, KEY).readPart(name)));
  await localBasesOf(home, KEY).writePart(names[0]!, SECRET);
  await localBasesOf(home, KEY, true).writePart(names[1]!, SECRET);
  expect([countPlain(), await read()]).toEqual([1, [SECRET, SECRET]]);
  await sealLocalBases(home, KEY);
  expect([countPlain(), await read()]).toEqual([0, [SECRET, SECRET]]);
});
