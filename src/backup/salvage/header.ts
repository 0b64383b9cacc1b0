/** Corrects one wrong byte in a header. A header decides about names, tenants and grants, so it is never guessed. */
import { Turns } from '../../base/index.ts';
import { sha256 } from '../target/format.ts';

const CHECKSUM_DIGITS = 64;
/** The other digits, 192 bits, still prove the header. */
const MAX_WRONG_DIGITS = 16;
/** The search takes 255 checksums for each byte. */
const MAX_SEARCHED_BYTES = 4096;

/** Returns the first two lines of a manifest as they were written, or null. */
export async function correctHeader(content: Buffer, report: () => void): Promise<Buffer | null> {
  const first = content.indexOf('\n');
  // The wrong byte may have replaced a line feed, or may be one.
  const ends = [first, first - CHECKSUM_DIGITS - 1, content.indexOf('\n', first + 1)].filter((end) => end > 0);
  for (const end of ends) {
    const json = Buffer.from(content.subarray(0, end));
    const checksum = content.toString('latin1', end + 1, end + 1 + CHECKSUM_DIGITS);
    const wrongDigits = [...sha256(json)].filter((digit, place) => digit !== checksum[place]).length;
    if (wrongDigits <= MAX_WRONG_DIGITS || (await correctByte(json, checksum, report)))
      return Buffer.concat([json, Buffer.from(`\n${sha256(json)}\n`)]);
  }
  return null;
}

/** Changes at most one byte so that the text has this checksum. Returns false if that is impossible. */
export async function correctByte(json: Buffer, checksum: string, report: () => void): Promise<boolean> {
  if (json.length > MAX_SEARCHED_BYTES || !/^[0-9a-f]{64}$/.test(checksum)) return false;
  const turns = new Turns();
  for (const [place, stored] of json.entries()) {
    for (let byte = 0; byte < 256; byte++) {
      json[place] = byte;
      if (sha256(json) === checksum) return true;
    }
    json[place] = stored;
    report();
    await turns.next();
  }
  return false;
}
