/** Reads the configuration files of other programs. */
import { readSmallFile, withoutByteOrderMark } from '../../base/index.ts';

/** A file that an editor on Windows has saved, with a byte order mark or CRLF, reads like any other. */
export function readConfigFile(path: string): string {
  return withoutByteOrderMark(readSmallFile(path)).toString().replaceAll('\r\n', '\n');
}
