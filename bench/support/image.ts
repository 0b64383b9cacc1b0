/** An incompressible disk image. */
import { randomFillSync } from 'node:crypto';
import { closeSync, ftruncateSync, openSync, writeSync } from 'node:fs';

const MIB = 1024 ** 2;
/** The length of a data extent, which imitates files on a disk. */
const RUN_MIB = 16;

export function writeImage(path: string, sizeMib: number, dataMib: number): void {
  const file = openSync(path, 'w');
  const bytes = randomFillSync(Buffer.alloc(RUN_MIB * MIB));
  const runs = Math.floor(dataMib / RUN_MIB);
  for (let place = 0; place < runs; place++) {
    // Makes each extent unique.
    bytes.writeUInt32LE(place);
    writeSync(file, bytes, 0, bytes.length, Math.floor((place * sizeMib) / runs) * MIB);
  }
  ftruncateSync(file, sizeMib * MIB);
  closeSync(file);
}
