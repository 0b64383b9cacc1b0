/** The previous version and this one in one cluster. `older-versions.long.test.ts` has the versions before it. */
import { it } from 'vitest';
import { PREVIOUS_LEVEL } from '../../../chaos/process/released.ts';
import { longOnly } from '../../support/long-only.ts';
import { expectUpgradeAndRollback } from '../support/mixed-versions.ts';

it('nodes of the previous version interoperate with this one, and can roll back until the upgrade is finished', () =>
  expectUpgradeAndRollback(PREVIOUS_LEVEL, ['n1']));

longOnly(it)('all nodes upgrade and roll back in turn', () => expectUpgradeAndRollback(PREVIOUS_LEVEL));
