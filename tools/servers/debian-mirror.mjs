// Finds the mirror of Debian that this system's apt is set to, in texts as apt prints and keeps them.

/** For `apt-get indextargets --format`: one line for each list of packages that apt has, the address last. */
export const TARGETS = ['ORIGIN', 'LABEL', 'CODENAME', 'SOURCESENTRY', 'REPO_URI']
  .map((name) => `$(${name})`)
  .join('\t')

/** What does not tell how to reach or trust a mirror, but what to take from it. */
const CHOICES = /^(types|uris|suites|components|enabled|arch(itectures)?|lang(uages)?|targets?|x-.*)$/

/**
 * The address of a full mirror, and the file that names it. Updates, backports and security have archives that may lack
 * the other releases; a disc lacks them, too.
 */
export function mirrorOf(targets) {
  const lists = targets
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => {
      const [origin, label, codename, entry = '', uri = ''] = line.split('\t')
      // Apt adds a slash, which the file of a `mirror+file:` has not, and the place within the file.
      const [address, file] = [uri.replace(/\/$/, ''), entry.replace(/:\d+$/, '')]
      return { origin, isFull: label === 'Debian' && !codename.includes('-'), address, file }
    })
  const found = lists.find(
    ({ origin, isFull, address }) => origin === 'Debian' && isFull && !address.startsWith('cdrom:'),
  )
  if (found !== undefined) return { address: found.address, file: found.file }
  if (lists.length === 0) throw new Error('apt has no lists of packages, and could get none')
  const origins = [...new Set(lists.map(({ origin }) => origin || 'somebody unnamed'))].join(', ')
  throw new Error(
    `apt is set to no mirror of Debian (it has packages of ${origins}): set HOLDFAST_DEBIAN_MIRROR=address`,
  )
}

/** A source of apt's for other suites of the same mirror: reached and trusted as the file in `text` has it. */
export function sourceFor(suites, address, text) {
  const entries = /^types\s*:/im.test(text) ? stanzas(text) : lines(text)
  const known = entries.find(({ addresses }) => addresses.some((one) => one.replace(/\/$/, '') === address))
  const kept = (known?.fields ?? []).filter(([name]) => !CHOICES.test(name.toLowerCase()))
  const fields = [
    ['Types', 'deb'],
    ['URIs', address],
    ['Suites', suites.join(' ')],
    ['Components', 'main'],
    ...kept,
  ]
  return fields.map(([name, value]) => `${name}: ${value}\n`).join('')
}

/** The entries of a `.sources` file. A value may go on in lines that begin with a space, as a key does. */
function stanzas(text) {
  const bare = text.replace(/^#.*\n?/gm, '')
  return bare.split(/\n\s*\n/).map((stanza) => {
    const fields = [...stanza.matchAll(/^([^\s:]+)[ \t]*:[ \t]*(.*(?:\n[ \t].*)*)/gm)].map(
      ([, name, value]) => [name, value],
    )
    const uris = fields.find(([name]) => name.toLowerCase() === 'uris')?.[1] ?? ''
    return { fields, addresses: uris.split(/\s+/) }
  })
}

/** Those of a `.list` file, one a line: `deb [name=value,value …] address suite component …`. */
function lines(text) {
  return [...text.matchAll(/^[ \t]*deb[ \t]+(?:\[([^\]]*)\][ \t]*)?(\S+)/gm)].map(
    ([, options = '', address]) => ({
      fields: [...options.matchAll(/([^\s=]+)=(\S*)/g)].map(([, name, value]) => [
        name,
        value.replaceAll(',', ' '),
      ]),
      addresses: [address],
    }),
  )
}
