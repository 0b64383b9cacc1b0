/** Replaces what would make the backup engine depend on real time: the thread pool, and the system's randomness. */
import crypto from 'node:crypto';
import { promises, readFileSync, readlinkSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import zlib from 'node:zlib';
import { Prng } from '../../../../src/base/index.ts';
import { NbdClient } from '../../../../src/nbd/client.ts';
import { BackupProcess } from './process.ts';

type Codec = (data: Uint8Array, options: object) => Buffer;

const inMicrotask = (codec: Codec) => (data: Uint8Array, options: object, done: (...outcome: unknown[]) => void) =>
  void Promise.resolve()
    .then(() => codec(data, options))
    .then((result) => done(null, result), done);

/** Returns the function that undoes it. */
export function makeDeterministic(): () => void {
  const random = new Prng(1);
  const replacements: [object, object][] = [
    [crypto, { randomBytes: (length: number) => Buffer.from(Array.from({ length }, () => random.below(256))) }],
    [
      crypto.subtle,
      {
        digest: async (_: string, data: Uint8Array) => crypto.hash('sha256', data, 'buffer'),
        sign: async (_: string, key: crypto.webcrypto.CryptoKey, data: Uint8Array) =>
          crypto.createHmac('sha256', crypto.KeyObject.from(key)).update(data).digest(),
      },
    ],
    [zlib, { zstdCompress: inMicrotask(zlib.zstdCompressSync), zstdDecompress: inMicrotask(zlib.zstdDecompressSync) }],
    [
      promises,
      {
        readFile: async (...call: Parameters<typeof readFileSync>) => readFileSync(...call),
        readlink: async (path: string) => readlinkSync(path),
      },
    ],
    [NbdClient, { connect: BackupProcess.connectDisk }],
  ];
  const originals = replacements.map(([owner, members]): [object, object] => [
    owner,
    Object.fromEntries(Object.keys(members).map((name) => [name, Reflect.get(owner, name)])),
  ]);
  const install = (all: [object, object][]) => {
    for (const [owner, members] of all) Object.assign(owner, members);
    syncBuiltinESMExports();
  };
  install(replacements);
  return () => install(originals);
}
