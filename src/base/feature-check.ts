/** Decisions by a copy of the feature level that may be behind (ADR 50). */
import { ArchipelagoError } from './errors.ts';
import { type Feature, supports } from './features.ts';

/** Resolves to false only if the cluster was below the feature's level at the time of the call. */
export type FeatureCheck = (feature: Feature) => Promise<boolean>;

/**
 * The level only rises, so only a copy that is too low needs `catchUp`: a read barrier, which may end early once the
 * copy has the feature. If that fails, the check rejects with `unavailable`.
 */
export function featureCheck(level: () => number, catchUp: (feature: Feature) => Promise<void>): FeatureCheck {
  return async (feature) => {
    if (supports(level(), feature)) return true;
    await catchUp(feature).catch((cause: unknown) => {
      const message = "this node cannot confirm the cluster's feature level with a quorum";
      throw new ArchipelagoError('unavailable', message, { cause, hint: 'see `archipelago cluster status`' });
    });
    return supports(level(), feature);
  };
}
