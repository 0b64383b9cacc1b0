/**
 * The rule that restores, promotions and clean-ups share: nothing deletes the last copy of anything without
 * `--i-accept-loss`. A promotion and the restore of a volume never need it, because they only set older data aside.
 *
 * Invariant: a plan has a deletion only with the verdict of `judge`. What could not be read counts as missing.
 */

/** Why a deletion loses nothing. */
export type Proof =
  | { readonly kind: 'backup'; readonly key: string }
  /** It is an unchanged copy, and the target has a backup of its source. */
  | { readonly kind: 'source' }
  /** A volume or replica that stays continues it. */
  | { readonly kind: 'successor' }
  | { readonly kind: 'empty' }
  /** A schedule has taken the snapshot, and would remove it by its retention. */
  | { readonly kind: 'expiring' };

export type Evidence = Proof | { readonly kind: 'last-copy'; readonly reason: string };

export type Verdict =
  | { readonly remove: true; readonly proof: Proof | { readonly kind: 'accepted-loss'; readonly reason: string } }
  | { readonly remove: false; readonly reason: string };

export const lastCopy = (reason: string): Evidence => ({ kind: 'last-copy', reason });

export function judge(evidence: Evidence, acceptsLoss: boolean): Verdict {
  if (evidence.kind !== 'last-copy') return { remove: true, proof: evidence };
  const { reason } = evidence;
  return acceptsLoss ? { remove: true, proof: { kind: 'accepted-loss', reason } } : { remove: false, reason };
}
