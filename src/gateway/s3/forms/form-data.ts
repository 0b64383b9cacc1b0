/** Reads a `multipart/form-data` body: its fields into memory, and its file as a stream. */
import { Busboy, type BusboyInstance } from '@fastify/busboy';
import { abbreviate, type Clock, nextTurn } from '../../../base/index.ts';
import { S3Error } from '../errors.ts';

const FORM_LIMITS = {
  fields: 128,
  /** All of the body that is not the content of the file. */
  overheadBytes: 64 << 10,
  filenameBytes: 1024,
  /** The fields precede authentication, so a client must not hold a connection by sending them slowly. */
  fieldsMs: 30_000,
};
/** The parser gets at most this much at a time, which bounds its work before the limits are checked. */
const SLICE_BYTES = 64 << 10;

export interface Form {
  /** The fields before the file, by lower-case name. S3 ignores those after it. */
  readonly fields: ReadonlyMap<string, string>;
  /** Without directories. */
  readonly filename: string;
  /** Ends only after the form has ended correctly, and throws otherwise. */
  readonly file: AsyncIterable<Uint8Array>;
  /** Stops reading the body. */
  close(): Promise<unknown>;
}

/** Resolves when the file begins. */
export async function readForm(
  contentType: string,
  body: AsyncIterable<Uint8Array>,
  clock: Pick<Clock, 'nowMs'>,
): Promise<Form> {
  const parser = new FormParser(contentType);
  const steps = parse(parser, body);
  for (const deadlineMs = clock.nowMs() + FORM_LIMITS.fieldsMs; parser.filename === null; ) {
    if (clock.nowMs() > deadlineMs) {
      await steps.return();
      throw new S3Error('RequestTimeout', `The fields of a form must arrive within ${FORM_LIMITS.fieldsMs / 1000} s.`);
    }
    if ((await steps.next()).done) throw new S3Error('InvalidArgument', 'The form must have a field named file.');
  }
  async function* file() {
    do yield* parser.chunks.splice(0);
    while (!(await steps.next()).done);
  }
  return { fields: parser.fields, filename: parser.filename, file: file(), close: () => steps.return() };
}

/** Parses one slice of the body in each step, so nothing is read before the previous chunks have been consumed. */
async function* parse(parser: FormParser, body: AsyncIterable<Uint8Array>): AsyncGenerator<void, void> {
  for await (const chunk of body)
    for (let at = 0; at < chunk.byteLength; at += SLICE_BYTES)
      yield await parser.write(chunk.subarray(at, at + SLICE_BYTES));
  yield await parser.end();
}

/** Busboy does no I/O, so it has emitted all events for its input after one turn of the event loop. */
class FormParser {
  readonly fields = new Map<string, string>();
  /** The content of the file that has not been consumed yet. */
  readonly chunks: Uint8Array[] = [];
  filename: string | null = null;
  private readonly busboy: BusboyInstance;
  private overheadBytes = 0;
  private isComplete = false;
  private failure: S3Error | null = null;

  constructor(contentType: string) {
    try {
      // Some clients give every field a filename.
      const isPartAFile = (name: string | undefined) => name?.toLowerCase() === 'file';
      this.busboy = new Busboy({ headers: { 'content-type': contentType }, isPartAFile });
    } catch {
      // The header is the only input so far.
      throw malformed('Content-Type must be multipart/form-data with a boundary.');
    }
    const onError = () => this.fail(malformed('The form ends before its final boundary.'));
    this.busboy.on('field', (name: string | undefined, value) => this.addField(name?.toLowerCase() ?? '', value));
    this.busboy.on('file', (_name, content, filename: string | undefined) => {
      content.on('error', onError).on('data', (chunk: Buffer) => {
        this.overheadBytes -= chunk.byteLength;
        this.chunks.push(chunk);
      });
      this.startFile(filename ?? '');
    });
    this.busboy.on('error', onError).on('finish', () => {
      this.isComplete = true;
    });
  }

  async write(slice: Uint8Array): Promise<void> {
    this.overheadBytes += slice.byteLength;
    try {
      this.busboy.write(slice);
    } catch {
      // Busboy throws a `TypeError` for some headers, such as `Content-Type: a=b`.
      this.fail(malformed('A part of the form has an invalid header.'));
    }
    await nextTurn();
    if (this.overheadBytes > FORM_LIMITS.overheadBytes)
      this.fail(tooLarge(`A form must not have more than ${FORM_LIMITS.overheadBytes} bytes besides its file.`));
    if (this.failure !== null) throw this.failure;
  }

  async end(): Promise<void> {
    this.busboy.end();
    await nextTurn();
    if (!this.isComplete) this.fail(malformed('The form ends before its final boundary.'));
    if (this.failure !== null) throw this.failure;
  }

  private addField(name: string, value: string): void {
    if (this.filename !== null) return;
    if (this.fields.has(name))
      this.fail(new S3Error('InvalidArgument', `The form has the field ${abbreviate(name, 64)} more than once.`));
    else if (this.fields.size === FORM_LIMITS.fields)
      this.fail(tooLarge(`A form must not have more than ${FORM_LIMITS.fields} fields.`));
    else this.fields.set(name, value);
  }

  private startFile(filename: string): void {
    if (this.filename !== null) this.fail(new S3Error('InvalidArgument', 'The form must have exactly one file.'));
    if (Buffer.byteLength(filename) > FORM_LIMITS.filenameBytes)
      this.fail(tooLarge(`The name of the file must not exceed ${FORM_LIMITS.filenameBytes} bytes.`));
    this.filename = filename;
  }

  private fail(error: S3Error): void {
    this.failure ??= error;
  }
}

const malformed = (message: string) => new S3Error('MalformedPOSTRequest', message);
const tooLarge = (message: string) => new S3Error('MaxPostPreDataLengthExceededError', message);
