/** The properties of a version that S3 changes without creating a new one or renewing its time. */

export interface Tag {
  readonly key: string;
  readonly value: string;
}

export interface Retention {
  readonly mode: 'GOVERNANCE' | 'COMPLIANCE';
  readonly untilMs: number;
}

export interface ObjectAttributes {
  readonly tags?: readonly Tag[];
  /** Anybody may read the object. */
  readonly isPublic?: true;
  readonly retention?: Retention;
  readonly hasLegalHold?: true;
}

/** Null removes an attribute, and so does an empty list of tags. */
export type AttributeChange = { readonly [Name in keyof ObjectAttributes]?: ObjectAttributes[Name] | null };

/** Returns the field for a record, which is absent without attributes. */
export function mergeAttributes(
  before: ObjectAttributes | undefined,
  change: AttributeChange | undefined,
): { readonly attributes?: ObjectAttributes } {
  if (before === undefined && change === undefined) return {};
  const { tags, isPublic, retention, hasLegalHold } = { ...before, ...change };
  const attributes = {
    ...(tags?.length && { tags: tags.map(({ key, value }) => ({ key, value })) }),
    ...(isPublic && { isPublic }),
    ...(retention && { retention: { mode: retention.mode, untilMs: retention.untilMs } }),
    ...(hasLegalHold && { hasLegalHold }),
  };
  return Object.keys(attributes).length === 0 ? {} : { attributes };
}
