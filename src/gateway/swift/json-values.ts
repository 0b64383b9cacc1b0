/** Bounds the work of `JSON.parse`, which cannot yield. */
import { type ObjectContext, takeTurn } from '../../objects/index.ts';

const BYTES_PER_TURN = 256 << 10;
const [QUOTE, BACKSLASH, COMMA, BRACKET, BRACE] = Buffer.from('"\\,[{');

/** Whether a JSON text has more nested values than `limit`. An empty array or object counts as having one. */
export async function hasMoreValues(json: Buffer, limit: number, context: ObjectContext): Promise<boolean> {
  if (json.length <= limit) return false;
  let count = 0;
  for (let at = 0, turnEnd = 0, isInString = false; at < json.length && count <= limit; at++) {
    if (at >= turnEnd) {
      await takeTurn(context);
      turnEnd += BYTES_PER_TURN;
    }
    const byte = json[at];
    if (byte === QUOTE) isInString = !isInString;
    else if (byte === BACKSLASH) at++;
    else if (!isInString && (byte === COMMA || byte === BRACKET || byte === BRACE)) count++;
  }
  return count > limit;
}
