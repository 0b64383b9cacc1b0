/** A target that version 0.5.0 has encrypted. The sample must never change. */
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { globSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { zstdDecompressSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { withTarget } from '../../src/backup/target/target.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import sample from './encrypted-sample.json' with { type: 'json' };
import { restoresAs, temporaryDirectory } from './support.ts';

/** Its one chunk is compressed to two segments. */
const IMAGE = Buffer.concat([hash('shake128', '', { outputLength: 4200, outputEncoding: 'buffer' })], 128 << 10);

function unpack() {
  const root = temporaryDirectory();
  for (const [name, content] of Object.entries(sample.files)) {
    mkdirSync(dirname(join(root, name)), { recursive: true });
    writeFileSync(join(root, name), content, 'base64');
  }
  const keyFile = join(root, 'key');
  writeFileSync(keyFile, `${sample.passphrase}\n`);
  return { root, keyFile };
}

it('restores the sample', async () => {
  const { root, keyFile } = unpack();
  expect(
    await withTarget(root, { clock: systemClock, keyFile }, (target) => restoresAs(target, sample.backup, IMAGE)),
  ).toBe(true);
});

it('decrypts it, and a longer new file, with the script of the specification', async () => {
  const { root, keyFile } = unpack();
  const long = Buffer.alloc(600_000, IMAGE);
  await withTarget(root, { clock: systemClock, keyFile }, (target) => target.write('manifests/long', long));
  const page = readFileSync(join(import.meta.dirname, '../../docs/reference/backup-format.md'), 'utf8');
  writeFileSync(join(root, 'decrypt.mjs'), /```js\n(.*?)```/s.exec(page)![1]!);
  execFileSync(process.execPath, ['decrypt.mjs', keyFile, 'plain'], { cwd: root });
  const [chunk] = globSync(`${root}/plain/chunks/*/*`);
  expect(zstdDecompressSync(readFileSync(chunk!)).equals(IMAGE.subarray(0, 64 << 10))).toBe(true);
  expect(readFileSync(`${root}/plain/manifests/long`).equals(long)).toBe(true);
});
