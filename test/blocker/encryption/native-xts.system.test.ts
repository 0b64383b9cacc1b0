/** The native cipher, its build, and the installations that cannot use it. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { appendFileSync, cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { Prng, pageAlignedBytes } from '../../../src/base/index.ts';
import { installedCipher, selectCipher } from '../../../src/blocker/encryption/native-xts.ts';
import { portableCipher, type SectorCipher } from '../../../src/blocker/encryption/xts.ts';
import { encryptStore, openMemoryStore } from '../../../src/blocker/index.ts';
import { MasterKey } from '../../../src/crypto/master-key.ts';
import { expectBytes, generationOf, pattern, readOf, zeros } from '../../contract/store-support.ts';
import { requireTools } from '../../support/tools.ts';
import { ROOT } from '../../tiers.ts';
import { freshDirectory, removeDirectory } from '../support.ts';
import { cipherContract, KEY } from './ciphers.ts';

const SCRIPT = 'scripts/build-cipher.sh';
const SOURCE = 'src/blocker/encryption/native/xts.c';
const BINARY = 'build/archipelago_xts.node';
const OBJECT = { key: KEY, index: 1 };

let native: SectorCipher;

function cipherTests(): void {
  cipherContract(() => native);

  it('gives the bytes of the portable cipher for random ranges, and touches nothing around them', () => {
    const prng = new Prng(1);
    for (let run = 0; run < 300; run++) {
      const object = { key: pattern(run, 64), index: prng.below(2 ** 21) * 2 ** 32 + prng.next32() };
      const [offset, length, margin] = [512 * prng.below(2 ** 17), 512 * prng.below(40), 1 + prng.below(64)];
      const holes = Array.from({ length: prng.below(4) }, () => [512 * prng.below(40), 512 * prng.below(12)] as const);
      const isInPlace = prng.chance(0.5);
      const [ours, reference] = [native, portableCipher].map((cipher) => {
        const memory = pageAlignedBytes(length + 2 * margin, run % 2 === 0 ? ArrayBuffer : SharedArrayBuffer);
        memory.set(pattern(run + 1, memory.length));
        const bytes = memory.subarray(margin, margin + length);
        cipher.encryptSectors(object, offset, isInPlace ? bytes : pattern(run + 2, length), bytes);
        const encrypted = memory.slice();
        for (const [start, holeBytes] of holes) bytes.fill(0, start, start + holeBytes);
        cipher.decryptSectors(object, offset, bytes);
        return Buffer.concat([encrypted, memory]);
      });
      expectBytes(ours!, reference!);
    }
  });

  const memory = zeros(2048);
  const valid = { ...OBJECT, offset: 0, from: memory.subarray(0, 1024), into: memory.subarray(1024) };
  it.for<[string, object]>([
    ['key of 64 bytes', { key: KEY.subarray(1) }],
    ['key of 64 bytes', { key: undefined }],
    ['integer', { index: -1 }],
    ['integer', { index: 0.5 }],
    ['integer', { index: 2 ** 53 }],
    ['integer', { offset: Number.NaN }],
    ['integer', { offset: '0' }],
    ['whole sectors', { offset: 16 }],
    ['whole sectors', { from: zeros(528), into: zeros(528) }],
    ['equal length', { into: zeros(512) }],
    ['equal length', { into: new Uint16Array(1024) }],
    ['equal length', { from: null }],
    ['overlap', { into: memory.subarray(512, 1536) }],
    ['OpenSSL has failed', { key: zeros(64) }],
  ])('refuses invalid arguments, and writes nothing: %s (%#)', ([message, change]) => {
    const { offset, from, into, ...object } = { ...valid, ...change };
    expect(() => native.encryptSectors(object, offset, from, into)).toThrow(message);
    expectBytes(memory, zeros(2048));
    expect(() => native.encryptSectors(OBJECT, 0, zeros(512), zeros(512))).not.toThrow();
  });

  it('serves concurrent threads with different keys, and outlives them', async () => {
    const script = `
      const { parentPort, workerData: { binary, key } } = require('node:worker_threads');
      const { encrypt, decrypt } = require(binary);
      const bytes = new Uint8Array(1 << 20);
      for (let round = 0; round < 200; round++) (round % 2 === 0 ? encrypt : decrypt)(key, 1, 0, bytes, bytes);
      encrypt(key, 1, 0, bytes, bytes);
      parentPort.postMessage(bytes);`;
    const hash = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest('hex');
    const runs = [1, 2, 3].map(async (seed) => {
      const key = pattern(seed, 64);
      const worker = new Worker(script, { eval: true, workerData: { binary: join(ROOT, BINARY), key } });
      const [[bytes]] = await Promise.all([once(worker, 'message'), once(worker, 'exit')]);
      const expected = zeros(1 << 20);
      native.encryptSectors({ key, index: 1 }, 0, expected, expected);
      expect(hash(bytes)).toBe(hash(expected));
    });
    await Promise.all(runs);
  });

  it('is the default of an encrypted store, whose data the portable cipher reads', async () => {
    const [driver, master, data] = [openMemoryStore(), new MasterKey(), pattern(1, 5000)];
    const encrypt = vi.spyOn(native, 'encryptSectors');
    await encryptStore(driver, master).writeBlock(generationOf(1), 2, data);
    expect(encrypt).toHaveBeenCalled();
    encrypt.mockRestore();
    const object = encryptStore(driver, master, portableCipher).immutableObject(generationOf(1), 2);
    expectBytes(await readOf(object, 0, data.length), data);
  });
}

function installationTests(): void {
  let directory: string;
  beforeEach(() => {
    directory = freshDirectory();
    for (const path of [SCRIPT, 'scripts/build-addon.sh', SOURCE]) cpSync(join(ROOT, path), join(directory, path));
  });
  afterEach(() => removeDirectory(directory));
  const build = (compiler: string, ...args: string[]) =>
    execFileSync('sh', [join(directory, SCRIPT), ...args], { env: { ...process.env, CC: compiler }, stdio: 'pipe' });
  const buildWith = (text: string, replacement: string) => {
    writeFileSync(join(directory, SOURCE), readFileSync(join(ROOT, SOURCE), 'utf8').replaceAll(text, replacement));
    build('cc');
  };
  const expectFallback = (reason: string) =>
    expect(selectCipher(directory)).toEqual({
      cipher: portableCipher,
      fallbackReason: expect.stringContaining(reason),
    });

  it('is optional without a compiler', () => {
    build('no-such-compiler', '--if-possible');
    expectFallback('ENOENT');
    expect(() => build('no-such-compiler')).toThrow('the native cipher is not built: there is no C compiler');
  });

  it('is refused when its source has changed, until it is built again', () => {
    cpSync(join(ROOT, BINARY), join(directory, BINARY));
    appendFileSync(join(directory, SOURCE), '// changed\n');
    expectFallback('built for another version');
    build('cc');
    expect(selectCipher(directory).fallbackReason).toBeNull();
  });

  it('is refused if Node lacks a symbol, even one that only an error needs', () => {
    buildWith('ERR_clear_error', 'ERR_not_exported');
    expectFallback('undefined symbol: ERR_not_exported');
  });

  it('is refused if it computes other bytes', () => {
    buildWith('EVP_aes_256_xts', 'EVP_aes_128_xts');
    expectFallback('fails its self-test');
  });
}

requireTools(['cc'])('the native cipher', () => {
  beforeAll(() => {
    execFileSync('sh', [join(ROOT, SCRIPT)]);
    expect(installedCipher().fallbackReason).toBeNull();
    native = installedCipher().cipher;
  });
  describe('by itself', cipherTests);
  describe('in an installation', installationTests);
});
