import { describeGlide } from './glide.suite.js'
import { describeMessages } from './messages.suite.js'
import { describeReadiness } from './readiness.suite.js'
import { describeRefusals } from './refusals.suite.js'
import { describeScripts } from './scripts.suite.js'
import { VALKEY_GLIDE_2 } from './variants.js'

describeScripts(VALKEY_GLIDE_2)
describeRefusals(VALKEY_GLIDE_2)
describeReadiness(VALKEY_GLIDE_2)
describeMessages(VALKEY_GLIDE_2)
describeGlide(VALKEY_GLIDE_2)
