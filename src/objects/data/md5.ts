/**
 * MD5 (RFC 1321) of one or two messages at a time.
 *
 * Each step of MD5 needs the result of the previous one, so one message leaves most execution units of a core idle.
 * Interleaving the steps of a second message, a second *lane*, adds little time. `node:crypto` cannot do that, and does
 * not expose its state, so a message that is ever paired needs this code for all of its bytes.
 */

/** MD5 consumes a message in units of this size. */
export const MD5_UNIT_BYTES = 64;
const STEPS = 64;

/**
 * `word` is the index of the message word in a step. `mix` adds the round's function of B, C and D to SUM. It uses B
 * as late as possible, because B is the result of the previous step.
 */
const ROUNDS = [
  { shifts: [7, 12, 17, 22], word: (step: number) => step, mix: 'SUM + (D ^ (B & (C ^ D)))' },
  { shifts: [5, 9, 14, 20], word: (step: number) => 5 * step + 1, mix: '((SUM + (C & ~D)) | 0) + (B & D)' },
  { shifts: [4, 11, 16, 23], word: (step: number) => 3 * step + 5, mix: 'SUM + (B ^ (C ^ D))' },
  { shifts: [6, 10, 15, 21], word: (step: number) => 7 * step, mix: 'SUM + (C ^ (B | ~D))' },
];

function stepSource(step: number, lane: number): string {
  const { shifts, word, mix } = ROUNDS[step >> 4]!;
  const shift = shifts[step % 4]!;
  const sine = Math.floor(Math.abs(Math.sin(step + 1)) * 2 ** 32) | 0;
  const source = `
    A = (A + bytes${lane}.getInt32(at + ${4 * (word(step) % 16)}, true)) | 0;
    A = (${mix.replace('SUM', `((A + ${sine}) | 0)`)}) | 0;
    A = (((A << ${shift}) | (A >>> ${32 - shift})) + B) | 0;`;
  // The four variables exchange their roles after each step.
  return source.replace(/\b[A-D]\b/g, (role) => `v${lane}_${('ABCD'.indexOf(role) - step) & 3}`);
}

/** Takes a state and its bytes for each lane. */
type Compress = (length: number, ...lanes: (Int32Array | DataView)[]) => void;

/** The code is generated, because V8 does not unroll loops, and only unrolled steps are as fast as OpenSSL's. */
function generateCompress(lanes: readonly number[]): Compress {
  const eachVariable = (source: (variable: string, saved: string) => string) =>
    lanes.flatMap((lane) => [0, 1, 2, 3].map((at) => source(`v${lane}_${at}`, `state${lane}[${at}]`))).join('\n');
  const steps = Array.from({ length: STEPS }, (_, step) => lanes.map((lane) => stepSource(step, lane)).join(''));
  const body = `
    ${eachVariable((variable, saved) => `let ${variable} = ${saved};`)}
    for (let at = 0; at < length; at += ${MD5_UNIT_BYTES}) {
      ${steps.join('')}
      ${eachVariable((variable, saved) => `${saved} = ${variable} = (${variable} + ${saved}) | 0;`)}
    }`;
  return new Function('length', ...lanes.flatMap((lane) => [`state${lane}`, `bytes${lane}`]), body) as Compress;
}

let compressOne: Compress | undefined;
let compressTwo: Compress | undefined;

const viewOf = ({ buffer, byteOffset, byteLength }: Uint8Array) => new DataView(buffer, byteOffset, byteLength);

function compress(state: Int32Array, units: Uint8Array): void {
  compressOne ??= generateCompress([0]);
  compressOne(units.byteLength, state, viewOf(units));
}

export class Md5 {
  private readonly state = Int32Array.of(0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476);
  private lengthBytes = 0;

  /** Takes whole units. */
  update(units: Uint8Array): void {
    compress(this.state, units);
    this.lengthBytes += units.byteLength;
  }

  /** Like `update` for two hashes. Both arrays must have the same length. */
  updateWith(units: Uint8Array, other: Md5, otherUnits: Uint8Array): void {
    compressTwo ??= generateCompress([0, 1]);
    compressTwo(units.byteLength, this.state, viewOf(units), other.state, viewOf(otherUnits));
    this.lengthBytes += units.byteLength;
    other.lengthBytes += units.byteLength;
  }

  /** Returns the MD5 in hex of the units so far, followed by `tail`. Does not change this hash. */
  digest(tail: Uint8Array): string {
    const padded = Buffer.alloc(Math.ceil((tail.byteLength + 9) / MD5_UNIT_BYTES) * MD5_UNIT_BYTES);
    padded.set(tail);
    padded[tail.byteLength] = 0x80;
    padded.writeBigUInt64LE(8n * BigInt(this.lengthBytes + tail.byteLength), padded.byteLength - 8);
    const state = this.state.slice();
    compress(state, padded);
    const result = Buffer.alloc(state.byteLength);
    for (const [place, word] of state.entries()) result.writeInt32LE(word, 4 * place);
    return result.toString('hex');
  }
}
