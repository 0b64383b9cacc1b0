/** Yields the bytes in [`start`, `end`) as `read` returns them, and prefetches one piece. */
export async function* readAhead(
  start: number,
  end: number,
  read: (offset: number) => Promise<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const begin = (offset: number) => {
    if (offset >= end) return null;
    const piece = read(offset);
    // A failure is thrown when the piece is awaited.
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
    // A consumer that stops early does not need the prefetched piece, so its failure is ignored.
    await next?.catch(() => undefined);
  }
}
