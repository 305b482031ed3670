# The sidecar's requests are below its limits, so a Guaranteed pod becomes Burstable.
# To keep that QoS class, patch the sidecar and any locksidecar-bin with equal requests and limits.
{{- include "transformers" (dict "root" . "name" "add-sidecar" "changes" (include "sidecar" .)) }}
