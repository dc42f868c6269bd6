package config

// clientMetricsKeys are the keys of a client metrics subscription. Source: ClientMetricsConfigs.
var clientMetricsKeys = []Key{
	{Name: "interval.ms", Type: Int, Default: to("300000"), State: Honoured,
		Doc: "Interval between pushes of a client's metrics, in milliseconds."},
	{Name: "match", Type: List, Default: to(""), Rule: distinct(), State: Honoured,
		Doc: "Patterns that select the clients, each as name=regex."},
	{Name: "metrics", Type: List, Default: to(""), Rule: distinct(), State: Honoured,
		Doc: "Prefixes of the client metrics that are requested; * is all of them."},
}
