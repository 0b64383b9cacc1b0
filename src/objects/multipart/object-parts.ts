/** Finds the parts of a completed multipart object. Each of its pieces records the part that it belongs to. */
import { ArchipelagoError } from '../../base/index.ts';
import type { PieceCalls } from '../calls.ts';
import { lengthOf, type ObjectPart, type Piece } from '../core/pieces.ts';
import type { ObjectRecord } from '../core/records.ts';

type Content = Pick<ObjectRecord, 'size' | 'pieces' | 'list' | 'partCount'>;

/** Yields the parts from number `first` on. */
export async function* objectParts(
  index: Pick<PieceCalls, 'pieces'>,
  { size, pieces = [], list, partCount = 0 }: Content,
  first: number,
): AsyncGenerator<ObjectPart> {
  let page: { readonly start: number; readonly pieces: readonly Piece[] } = { start: 0, pieces };
  const pageAt = async (offset: number) => {
    if (list !== undefined && (offset < page.start || offset >= page.start + lengthOf(page.pieces)))
      page = await index.pieces({ list, offset });
    return page.pieces.map(partOf);
  };
  // The wanted part has a byte between `low` and `high`, unless it is empty.
  let [number, low, high] = [first, 0, size];
  // Most objects have parts of one size, which makes the first guess right.
  let guess = Math.floor((size * (first - 0.5)) / partCount);
  while (number <= partCount && low < high) {
    const parts = await pageAt(guess);
    const [head, tail] = [parts[0]!, parts.at(-1)!];
    const part = parts.find((each) => each.number === number);
    if (part !== undefined) {
      yield part;
      [number, low, high] = [number + 1, part.start + part.size, size];
    } else if (number < head.number) high = Math.min(guess, head.start);
    else low = Math.max(guess + 1, tail.start + tail.size);
    guess = part === undefined ? Math.floor((low + high) / 2) : low;
  }
  // Only the last part can be empty, and it then has no piece.
  if (number === partCount && low === size) yield { number, start: size, size: 0 };
  else if (number <= partCount) throw damaged();
}

function partOf({ part }: Piece): ObjectPart {
  if (part === undefined) throw damaged();
  return part;
}

const damaged = () =>
  new ArchipelagoError('corrupt', 'the pieces of a multipart object do not match its parts', {
    hint: 'read the object without a part number',
  });
