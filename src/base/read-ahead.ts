/**
 * The bytes from `start` up to `end`, which is not among them, as `read` gives them: the next piece is on its way while
 * one is used.
 */
export async function* readAhead(
  start: number,
  end: number,
  read: (offset: number) => Promise<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const begin = (offset: number) => {
    if (offset >= end) return null;
    const piece = read(offset);
    // Looked at when it is its turn.
    piece.catch(() => undefined);
    return piece;
  };
  let offset = start;
  let next = begin(offset);
  try {
    while (next !== null) {
      const piece = await next;
      offset += piece.byteLength;
      next = begin(offset);
      yield piece;
    }
  } finally {
    // Whoever stops early does not wait for what is on its way, and its failure is nobody's.
    await next?.catch(() => undefined);
  }
}
