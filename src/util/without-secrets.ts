/** Hides the login and the value of every parameter in text that is or resembles an address. */
export function withoutSecrets(text: string): string {
  return text
    .replace(/^[^/]*@|\/\/.*@/s, (secret) => (secret.startsWith('//') ? '//…@' : '…@'))
    .replace(/([?&][^=&]*=|password=)[^&]*/gi, '$1…')
}
