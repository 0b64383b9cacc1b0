/** A multimap from chunk hashes to records of 32-bit numbers, at a tenth of the memory of a `Map`. */

/** With the 16 bits that select the bucket, 112 bits identify a hash. */
const KEY_WORDS = 3;
const BUCKET_DIGITS = 4;
const GROWTH = 1.2;

interface Bucket {
  words: Uint32Array;
  used: number;
}

/** A record takes 12 bytes, and 4 for each of its numbers. */
export class HashTable {
  private readonly buckets = new Map<number, Bucket>();
  private readonly recordWords: number;

  constructor(valueWords = 0) {
    this.recordWords = KEY_WORDS + valueWords;
  }

  has(hash: string): boolean {
    const bucket = this.buckets.get(bucketOf(hash));
    return bucket !== undefined && this.find(bucket, hash, 0) >= 0;
  }

  /** The records are valid until the next change. */
  get(hash: string): Uint32Array[] {
    const records: Uint32Array[] = [];
    const bucket = this.buckets.get(bucketOf(hash));
    if (bucket === undefined) return records;
    for (let at = this.find(bucket, hash, 0); at >= 0; at = this.find(bucket, hash, at + this.recordWords))
      records.push(bucket.words.subarray(at + KEY_WORDS, at + this.recordWords));
    return records;
  }

  add(hash: string, ...values: number[]): void {
    const { recordWords } = this;
    const bucket = this.buckets.get(bucketOf(hash)) ?? { words: new Uint32Array(recordWords), used: 0 };
    if (bucket.used === 0) this.buckets.set(bucketOf(hash), bucket);
    if (bucket.used === bucket.words.length) {
      const grown = new Uint32Array((Math.ceil((bucket.used / recordWords) * GROWTH) + 2) * recordWords);
      grown.set(bucket.words);
      bucket.words = grown;
    }
    for (let word = 0; word < KEY_WORDS; word++) bucket.words[bucket.used++] = keyWord(hash, word);
    for (const value of values) bucket.words[bucket.used++] = value;
  }

  /** For a table without values, which serves as a set. */
  include(hashes: Iterable<string>): void {
    for (const hash of hashes) if (!this.has(hash)) this.add(hash);
  }

  delete(hash: string): void {
    const bucket = this.buckets.get(bucketOf(hash));
    if (bucket === undefined) return;
    for (let at = this.find(bucket, hash, 0); at >= 0; at = this.find(bucket, hash, at)) {
      bucket.words.copyWithin(at, at + this.recordWords, bucket.used);
      bucket.used -= this.recordWords;
    }
  }

  /** A linear search: with ten million chunks, a bucket has 150 records. */
  private find({ words, used }: Bucket, hash: string, start: number): number {
    const first = keyWord(hash, 0);
    for (let at = start; at < used; at += this.recordWords)
      if (words[at] === first && words[at + 1] === keyWord(hash, 1) && words[at + 2] === keyWord(hash, 2)) return at;
    return -1;
  }
}

const bucketOf = (hash: string) => parseHex(hash, 0, BUCKET_DIGITS);
const keyWord = (hash: string, word: number) => parseHex(hash, BUCKET_DIGITS + 8 * word, 8);

/** Allocates nothing, unlike `parseInt` of a substring. */
export function parseHex(text: string, start: number, digits: number): number {
  let value = 0;
  for (let at = start; at < start + digits; at++) {
    const code = text.charCodeAt(at);
    value = (value << 4) | ((code & 15) + 9 * (code >> 6));
  }
  return value >>> 0;
}
