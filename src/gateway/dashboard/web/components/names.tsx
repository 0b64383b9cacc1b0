/** Names of the cluster's resources. One with spaces at its ends is quoted, because it would look like another. */
import { quotePadded } from '../../../../base/portable.ts';
import * as text from '../../../web/components/text.tsx';

export const Name: typeof text.Name = (props) => <text.Name {...props} text={quotePadded(props.text)} />;

export const StrongName: typeof text.StrongName = (props) => <text.StrongName text={quotePadded(props.text)} />;
