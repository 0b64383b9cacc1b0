/** Reads the configuration files of other programs. */
import { readFileSync } from 'node:fs';
import { withoutByteOrderMark } from '../../base/index.ts';

/** A file that an editor on Windows has saved, with a byte order mark or CRLF, reads like any other. */
export function readConfigFile(path: string): string {
  return withoutByteOrderMark(readFileSync(path)).toString().replaceAll('\r\n', '\n');
}
