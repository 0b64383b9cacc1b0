/** The vocabulary of `table.ts`, and the types that make it exhaustive. */

/** What `node recover` and `cluster restore` do to a value of the state that they start from. */
type RecoveryFate =
  | 'keep'
  /** The value may be outdated in a harmful way, and the recovery replaces it with a safe one. */
  | 'reset'
  | 'drop'
  /** The value gives access, and is revoked unless the store confirms it. Needs a rule in `unconfirmed.ts`. */
  | 'revoke'
  /** Like `revoke`, but an unconfirmed value stays and is reported. */
  | 'report';

/** What `gc adopt` does with a value in a registry backup that is newer than the recovered state. */
type AdoptionFate =
  | 'ignore'
  /** A registry command of the adoption sets a safe value instead. */
  | 'reset'
  /** Only a record that the adoption adds takes the value. */
  | 'copy'
  /** Like `copy`, but the `adopt` command also applies it to a known volume, as a rename, a growth or a revert. */
  | 'update'
  /** The value applies unless it has changed since the recovery. Needs a rule in `merge-rules.ts`. */
  | 'merge'
  /** Like `merge`, but only a removal applies: the operator could not revoke a value that the cluster lacked. */
  | 'revoke';

/** What `backup restore --all` does with a value of the lost site. */
type SiteRestoreFate =
  | 'restore'
  /** The new cluster gets an equivalent, in terms of its own ids or secrets. */
  | 'translate'
  /** The new cluster has its own value, or none. */
  | 'omit';

export type Fate = readonly [recovery: RecoveryFate, adoption: AdoptionFate, siteRestore: SiteRestoreFate];

/** The record type in a value, which may be optional or a list. Scalars and maps, such as labels, have none. */
type RecordIn<Value> = Value extends string | number | boolean | null | undefined
  ? never
  : Value extends readonly (infer Item)[]
    ? RecordIn<Item>
    : string extends keyof Value
      ? never
      : Value;

/** Includes the fields that only some members of a union have. */
type FieldOf<Value> = Value extends unknown ? keyof Value : never;
type ValueOf<Value, Field> = Value extends unknown ? Value[Field & keyof Value] : never;

type Fields<Value> = { readonly [Field in FieldOf<Value>]: Declaration<RecordIn<ValueOf<Value, Field>>> };

/** A field has its own fate or that of its record. In both cases it must list its own fields. */
type Declaration<Inner> = [Inner] extends [never] ? Fate | 'same' : readonly [...Fate, Fields<Inner>] | Fields<Inner>;

export type FateTable<Records> = { readonly [Kind in keyof Records]: readonly [...Fate, Fields<Records[Kind]>] };

/** Declares that these fields share the fate of their record. */
export function same<const Names extends readonly string[]>(...names: Names): NoInfer<Record<Names[number], 'same'>> {
  return Object.fromEntries(names.map((name) => [name, 'same'])) as Record<Names[number], 'same'>;
}

/** The dotted paths of the kinds and fields whose own fate matches a pattern. */
export type PathsIn<Table, Pattern> = {
  [Name in keyof Table & string]:
    | (Table[Name] extends Pattern ? Name : never)
    | (Table[Name] extends Fate | 'same'
        ? never
        : `${Name}.${PathsIn<Table[Name] extends readonly [...Fate, infer Inner] ? Inner : Table[Name], Pattern>}`);
}[keyof Table & string];
