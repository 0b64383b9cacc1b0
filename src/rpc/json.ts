/** The encoding of parameters and results, for callers that pass them on as bytes. */

export const toJson = (value: unknown): Uint8Array => Buffer.from(JSON.stringify(value ?? null));

export const fromJson = ({ buffer, byteOffset, byteLength }: Uint8Array) =>
  JSON.parse(Buffer.from(buffer, byteOffset, byteLength).toString()) as never;
