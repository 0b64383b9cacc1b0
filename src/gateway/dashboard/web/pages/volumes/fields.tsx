/** The form fields that several dialogs share. */
import { parseSize } from '../../format.ts';
import { can } from '../../session.ts';
import { cluster } from '../../stream.ts';
import { Field } from '../../ui.ts';

const SIZE_RULE = 'bytes, or a whole number with K, M, G, T or P';

export function sizeFrom(text = ''): number {
  const bytes = parseSize(text);
  if (bytes === null) throw new Error(`'${text}' is not a size: write ${SIZE_RULE}, such as 10G`);
  return bytes;
}

export function optionalSizeFrom(text = ''): number | undefined {
  return text.trim() === '' ? undefined : sizeFrom(text);
}

/** `fallback` says what an empty field means, and makes the field optional. */
export function SizeField({ initial, fallback }: { initial?: string; fallback?: string }) {
  const hint = `In ${SIZE_RULE}, such as 10G.${fallback ? ` Default: ${fallback}.` : ''}`;
  return <Field name="size" label="Size" initial={initial} required={!fallback} hint={hint} />;
}

/** Only admins assign volumes to accounts. */
export function AccountField({ fallback }: { fallback: string }) {
  const hint = `Its users may download the volume's snapshots. Default: ${fallback}.`;
  return can('addUser') && <Field name="account" label="Account" hint={hint} />;
}

/** Offers the nodes that can own a volume, and proposes the one with the fewest. */
export function NodeField({ except }: { except?: string | undefined }) {
  const nodes = (cluster.value?.nodes ?? []).filter(({ name, up, lease }) => up && lease && name !== except);
  const options = nodes.map(({ name }) => name);
  const initial = nodes.toSorted((a, b) => a.volumes - b.volumes)[0]?.name;
  const hint = nodes.length === 0 && 'No other node is up. Start or add one first.';
  return <Field name="node" label="New owner" options={options} initial={initial} hint={hint} required />;
}
