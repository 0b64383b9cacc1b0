/** Identifies the versions of an object across clusters. The backup engine and the object index must agree on that. */
import { sha256 } from './bytes.ts';

/** The number of an object that was written below feature level 4. It is always the oldest version of its name. */
export const FIRST_VERSION_NUMBER = 1;

interface VersionSettings {
  readonly version?: number | undefined;
  readonly etag: string;
  readonly size: number;
  readonly contentType: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly modifiedAtMs: number;
  readonly deleteAt: number | null;
  readonly attributes?: VersionAttributes | undefined;
}

interface VersionAttributes {
  readonly tags?: readonly { readonly key: string; readonly value: string }[] | undefined;
  readonly retention?: { readonly mode: string; readonly untilMs: number } | undefined;
  readonly hasLegalHold?: boolean | undefined;
  readonly isPublic?: boolean | undefined;
}

export interface ComparedVersion {
  readonly number: number;
  readonly etag: string;
  /** It omits the writer and the public ACL, which a restore may withhold. */
  readonly fingerprint: string;
  readonly isPublic: boolean;
}

export function toComparedVersion(settings: VersionSettings): ComparedVersion {
  const { etag, size, contentType, headers, modifiedAtMs, deleteAt, attributes = {} } = settings;
  const { tags = [], retention, hasLegalHold, isPublic } = attributes;
  const number = settings.version ?? FIRST_VERSION_NUMBER;
  const content = [number, etag, size, contentType, modifiedAtMs, deleteAt];
  const lock = [retention?.mode, retention?.untilMs, hasLegalHold];
  const fields = [content, Object.entries(headers).sort(), tags.map(({ key, value }) => [key, value]), lock];
  const fingerprint = sha256(JSON.stringify(fields), 'base64url').slice(0, 16);
  return { number, etag, fingerprint, isPublic: isPublic === true };
}
