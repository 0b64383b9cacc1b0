/** The entry point of the dashboard. */
import { render } from 'preact';
import { rewordError } from './error-wording.ts';
import { Frame } from './frame.tsx';
import { isRedeeming, redeemLink, SignInPage } from './pages/sign-in.tsx';
import { session } from './session.ts';
import { startStream } from './stream.ts';
import { Loading, setErrorWording } from './ui.ts';

function App() {
  if (isRedeeming.value)
    return (
      <main class="sign-in">
        <Loading>Signing in…</Loading>
      </main>
    );
  return session.value === null ? <SignInPage /> : <Frame key={session.value.secret} />;
}

setErrorWording(rewordError);
addEventListener('hashchange', () => void redeemLink());
void redeemLink().then(startStream);
render(<App />, document.getElementById('app')!);
